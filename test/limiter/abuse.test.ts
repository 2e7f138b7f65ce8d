/** Which rejections reach the abuse monitor. */
import { describe, expect, it } from 'vitest';
import type { OverLimit } from '../../src/core/events/abuse-monitor.ts';
import { OverLimitCache } from '../../src/limiter/cache/over-limit-cache.ts';
import type { LimiterOptions } from '../../src/limiter/limiter.ts';
import type { TestDescriptor } from '../support/rules.ts';
import { createWorld, summarize } from './world.ts';

const RULES: TestDescriptor[] = [
  { key: 'one', limit: '1/hour' },
  { key: 'two', limit: '2/hour' },
  { key: 'shadow', limit: '1/hour', shadowMode: true },
  { key: 'quota', limit: '1/hour', quotaMode: true },
];

function createMonitoredWorld(options: Partial<LimiterOptions> = {}) {
  const reports: string[] = [];
  const recordOverLimit = (
    domain: string,
    { key, hits, limit, rule }: OverLimit,
    now: number,
  ): number => reports.push(`${domain} ${rule?.path} ${key} ${hits}/${limit.capacity} at ${now}`);
  return {
    reports,
    world: createWorld(RULES, { overLimitMonitor: { recordOverLimit }, ...options }),
  };
}

/** The report for a counter of the rule `one`. */
const ONE = /^d one h\d+:d,3:one=a 1\/1 at 7200000$/;

describe('the abuse monitor', () => {
  it('receives only the counters that rejected a request', () => {
    const { reports, world } = createMonitoredWorld();
    world.ask('one=a;two=a');
    expect(reports).toEqual([]);
    expect(summarize(world.ask('one=a;two=a'))).toMatch(/^OVER \| OVER 0 \| OK 0/);
    expect(reports).toEqual([expect.stringMatching(ONE)]);
  });

  it('receives rejections by the over-limit cache', () => {
    const { reports, world } = createMonitoredWorld({
      overLimitCache: new OverLimitCache(10_000),
    });
    for (let i = 0; i < 4; i++) world.ask('one=a');
    expect(world.charged()).toBe(2);
    expect(reports).toHaveLength(3);
  });

  it.each([
    ['a rule in shadow mode', 'shadow=a', {}],
    ['a quota rule beside one with capacity', 'quota=a;quota=b', {}],
    ['anything in SHADOW_MODE', 'one=a', { isGlobalShadowMode: true }],
  ])('receives nothing for %s, which rejects no request', (_name, request, options) => {
    const { reports, world } = createMonitoredWorld(options);
    world.ask('quota=a;shadow=a;one=a');
    expect(summarize(world.ask(request))).toMatch(/^OK/);
    expect(reports).toEqual([]);
  });

  it('receives nothing for a closed domain, which says nothing about the client', () => {
    const { reports, world } = createMonitoredWorld();
    const terms = { untilMs: world.clock + 1000, by: 'ann', reason: 'incident' };
    expect(world.overrides.force('d', 'closed', terms)).toBeNull();
    expect(summarize(world.ask('one=a'))).toMatch(/^OVER/);
    expect(reports).toEqual([]);
  });

  it('receives nothing for an unknown domain', () => {
    const { reports, world } = createMonitoredWorld();
    world.ask('one=a', { domain: 'other' });
    expect(reports).toEqual([]);
  });
});
