import { describe, expect, it } from 'vitest';
import { RuleStatsRegistry } from '../../src/telemetry/rule-stats-registry.ts';

const BOUNDS = { seriesPerDomainMax: 3, domainsMax: 2, seriesMax: 100 };

describe('the stats of a path', () => {
  it('are created on first use and then reused', () => {
    const registry = new RuleStatsRegistry(BOUNDS);
    const stats = registry.getCallerSuppliedStats('shop', 'user');
    expect(stats).toEqual({
      totalHits: 0,
      overLimit: 0,
      nearLimit: 0,
      withinLimit: 0,
      overLimitWithLocalCache: 0,
      shadowMode: 0,
      totalNegativeHits: 0,
    });
    expect(registry.getCallerSuppliedStats('shop', 'user')).toBe(stats);
    expect(registry.getCallerSuppliedStats('shop', 'path')).not.toBe(stats);
    expect(registry.getCallerSuppliedStats('mail', 'user')).not.toBe(stats);
  });

  it.each([2, 3])('are separate up to the per-domain cap (%d earlier paths)', (before) => {
    const registry = new RuleStatsRegistry(BOUNDS);
    for (let i = 0; i < before; i += 1) registry.getCallerSuppliedStats('shop', `user_${i}`);
    const next = registry.getCallerSuppliedStats('shop', 'next');
    const shared = registry.getCallerSuppliedStats('shop', 'after');
    const isShared = before >= BOUNDS.seriesPerDomainMax;
    expect(next === shared).toBe(isShared);
    expect(registry.getCallerSuppliedStats('shop', 'next')).toBe(next);
    expect(registry.getCallerSuppliedStats('shop', 'user_0')).not.toBe(shared);
    expect(registry.overflows.series_per_domain).toBe(isShared ? 3 : 1);
    expect(shared).toBe(registry.getCallerSuppliedStats('shop', 'other'));
  });

  it('are shared by domains above the cap, while earlier domains keep their own', () => {
    const registry = new RuleStatsRegistry(BOUNDS);
    const own = registry.getCallerSuppliedStats('a', 'x');
    registry.getCallerSuppliedStats('b', 'x');
    const shared = registry.getCallerSuppliedStats('c', 'x');
    expect(registry.getCallerSuppliedStats('d', 'y')).toBe(shared);
    expect(registry.getCallerSuppliedStats('a', 'x')).toBe(own);
    expect(registry.getCallerSuppliedStats('a', 'y')).not.toBe(shared);
    expect(registry.overflows.domains).toBe(2);
    expect(registry.named.at(2)?.name).toBe('other.other');
  });

  it('are shared per domain above the total cap', () => {
    const registry = new RuleStatsRegistry({
      seriesPerDomainMax: 10,
      domainsMax: 10,
      seriesMax: 2,
    });
    registry.getCallerSuppliedStats('a', 'x');
    registry.getCallerSuppliedStats('b', 'x');
    const shared = registry.getCallerSuppliedStats('a', 'y');
    expect(registry.getCallerSuppliedStats('a', 'z')).toBe(shared);
    expect(registry.getCallerSuppliedStats('b', 'y')).not.toBe(shared);
    registry.getCallerSuppliedStats('c', 'x');
    expect(registry.overflows.series).toBe(4);
    expect(registry.named.map(({ name }) => name)).toEqual([
      'a.x',
      'b.x',
      'a.other',
      'b.other',
      'c.other',
    ]);
  });

  it.each([
    [10_000, 2083],
    [200_000, 4166],
  ])(
    'are shared by long paths above their total size (cap of %d paths)',
    { tags: 'slow' },
    (seriesMax, kept) => {
      const registry = new RuleStatsRegistry({ ...BOUNDS, seriesPerDomainMax: 10_000, seriesMax });
      for (let i = 0; i <= kept; i += 1)
        registry.getCallerSuppliedStats('shop', `${i}€`.padEnd(1024, 'x'));
      expect(registry.overflows.path_length).toBe(1);
      for (let i = 0; i < 100; i += 1)
        registry.getCallerSuppliedStats('shop', `${i}`.padEnd(128, 'x'));
      expect(registry.overflows.path_length, 'short paths still fit').toBe(1);
    },
  );

  it('are shared by all overlong paths', () => {
    const registry = new RuleStatsRegistry(BOUNDS);
    const shared = registry.getCallerSuppliedStats('shop', 'x'.repeat(1025));
    expect(registry.getCallerSuppliedStats('shop', 'y'.repeat(5000))).toBe(shared);
    expect(registry.getCallerSuppliedStats('shop', 'x'.repeat(1024))).not.toBe(shared);
    expect(registry.getCallerSuppliedStats('d'.repeat(1025), 'x')).toBe(
      registry.getCallerSuppliedStats('other', 'other'),
    );
    expect(registry.overflows.path_length).toBe(3);
  });

  it('stay bounded regardless of what callers send', () => {
    const bounds = { seriesPerDomainMax: 50, domainsMax: 5, seriesMax: 120 };
    const registry = new RuleStatsRegistry(bounds);
    for (let i = 0; i < 20_000; i += 1) {
      registry.getCallerSuppliedStats(`d${i % 40}`, `user_${i}`).totalHits += 1;
      registry.domainNotFound(`unknown-${i}`);
    }
    expect(registry.named.length).toBeLessThanOrEqual(bounds.seriesMax + bounds.domainsMax + 1);
    expect([...registry.notFound()]).toHaveLength(bounds.domainsMax + 1);
    const hits = registry.named.reduce((sum, { stats }) => sum + stats.totalHits, 0);
    expect(hits).toBe(20_000);
    const notFoundTotal = [...registry.notFound()].reduce((sum, [, count]) => sum + count, 0);
    expect(notFoundTotal).toBe(20_000);
  });

  it('share labels if the paths differ only below the second level', () => {
    const registry = new RuleStatsRegistry(BOUNDS);
    const first = registry.getCallerSuppliedStats('shop', 'a.b.c');
    const second = registry.getCallerSuppliedStats('shop', 'a.b.d');
    expect(registry.labeled).toEqual([
      { labels: '{domain="shop",key1="a",key2="b"}', members: [first, second] },
    ]);
  });
});

describe('unknown domains', () => {
  it('are counted by name up to the cap, then as other', () => {
    const registry = new RuleStatsRegistry(BOUNDS);
    for (const domain of ['a', 'a', 'b', 'c', 'd', 'a', 'x'.repeat(2000)]) {
      registry.domainNotFound(domain);
    }
    expect([...registry.notFound()]).toEqual([
      ['a', 3],
      ['b', 1],
      ['other', 3],
    ]);
    expect(registry.overflows).toMatchObject({ domains: 2, path_length: 1 });
  });
});
