/** What the over-limit cache rejects without the store, and how it keeps refunds correct. */
import { describe, expect, test } from 'vitest';
import { OverLimitCache } from '../../src/limiter/cache/over-limit-cache.ts';
import { testRule } from '../support/rules.ts';
import { testScenarios } from './scenario.ts';

const FILE = `descriptors:
  - { key: user, on_store_failure: local, rate_limit: { unit: minute, requests_per_unit: 2 } }
  - { key: site, rate_limit: { unit: day, requests_per_unit: 9 } }`;
const CACHED = 'user=a x2, user=a rejected, user=a rejected calls=0';

describe('the cache', () => {
  testScenarios(FILE, {
    'rejects until the window ends': `with cache, ${CACHED}, +59999ms, user=a rejected calls=0 retry=1, +1ms, user=a`,
    'lets reported costs and idempotency keys through': `with cache, ${CACHED},
      user=a,weir_cost=reported@4 rejected, user=a id=1 rejected, count user=a 8`,
    'learns nothing from a request with an idempotency key, the fallback or a failure': `with cache,
      user=a@3 id=1 rejected, add user=a -3, user=a, down, user=b@3 rejected, site=a@10 failed, up, user=b;site=a`,
    'still rejects during an outage': `with cache, ${CACHED}, down, user=a;site=a;user=b rejected`,
    'is ignored in a forced mode': `with cache, ${CACHED}, force local, user=a`,
    'keeps the hits that it rejected out of a refund': `with cache, ${CACHED}, user=a@2 rejected,
      user=a@-2, user=a rejected calls=0, user=a@-3, count user=a 2`,
    'keeps them out of no refund in the next window': `with cache, ${CACHED}, +1m, add user=a 2, user=a@-1, count user=a 1`,
    'keeps none out for all-or-nothing requests': `with cache, with charge: all_or_nothing, ${CACHED}, user=a@-1, user=a`,
    'forgets a counter after a refund': 'with cache, user=a@3 rejected, user=a@-3, user=a x2',
    'ignores a refund of 0': `with cache, ${CACHED}, user=a@-0, user=a rejected calls=0`,
    'skips a refunded counter until its window ends': `with cache, user=a@-1, user=a x2, user=a x2 rejected calls=1,
      +1m, ${CACHED}`,
    'of an overload keeps its rejected hits after an entry has expired': `with overload, ${CACHED}, +1s,
      user=a rejected calls=1, user=a@-2, count user=a 3`,
  });
});

describe('an entry', () => {
  const { limit } = testRule();
  const [a, b, c] = ['a', 'b', 'c'].map((key) => ({ key, limit })) as [Named, Named, Named];
  type Named = Parameters<OverLimitCache['remember']>[0];

  test.each([
    ['keeps its count if a reread is higher', 13, 3, 0],
    ['still rejects if a reread is above the limit', 11, 0, 1000],
    ['rejects only further hits if a reread is at the limit', 10, 1, 1000],
    ['expires if a reread is below the limit', 9, 2, 0],
  ])('%s', (_, count, hits, resetMs) => {
    const cache = new OverLimitCache(1e6);
    cache.remember(a, 11, 1000);
    for (const { onReread } of cache.recall('a')) onReread?.(count, () => {});
    const raised = count > 11 ? { key: 'a', limit: { ...limit, capacity: 14 } } : a;
    expect(cache.lookUpResetMs(raised, 0, hits)).toBe(resetMs);
  });

  test('shows in the metrics when it is found, overwritten, evicted or expired', () => {
    // Two entries with keys of one character fit exactly.
    const cache = new OverLimitCache(194);
    for (const counter of [a, a, b, c]) cache.remember(counter, 11, 1000);
    expect([a, b].map((counter) => cache.lookUpResetMs(counter, 999))).toEqual([0, 1]);
    cache.recordRejection(c, 1);
    expect([cache.lookUpResetMs(c, 1000), cache.listKeys()]).toEqual([0, ['b']]);
    const counts = { hitCount: 1, overwriteCount: 1, evictionCount: 1, expiredCount: 1 };
    expect(cache).toMatchObject({ lookupCount: 3, ...counts });
  });
});

test.each([1, 7])('a cache of %i shards fills up, and keeps its newest entries', (shards) => {
  const { limit } = testRule();
  const keys = Array.from({ length: 1200 }, (_, index) => `u${String(index).padStart(7, '0')}`);
  // An entry with a key of 8 characters takes 104 bytes.
  const bytesMax = 1000 * 104;
  const cache = new OverLimitCache(bytesMax, bytesMax / shards);
  for (const key of keys) cache.remember({ key, limit }, 11, 1000);
  const kept = keys.filter((key) => cache.lookUpResetMs({ key, limit }, 0) > 0);
  expect([kept.length, cache.entryCount, cache.evictionCount]).toEqual([1000, 1000, 200]);
  expect(cache.listKeys().sort()).toEqual(kept);
  expect(kept.slice(-500)).toEqual(keys.slice(-500));
});
