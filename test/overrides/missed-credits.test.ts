/** The override set holds only the latest credits, so a replica that polls after many resets misses some. */
import { expect, test } from 'vitest';
import { HOURLY_LIMIT } from '../../src/counters/groups.ts';
import { OverLimitCache } from '../../src/limiter/cache/over-limit-cache.ts';
import { ActiveOverrides } from '../../src/overrides/active-overrides.ts';
import {
  applyChange,
  LOCKOUTS_LIFTED_KEY,
  NO_OVERRIDES,
} from '../../src/overrides/override-set.ts';

const HOUR_MS = 3_600_000;
const OPTIONS = { nearLimitRatio: 0.8, wallNow: () => 0, monotonicNow: () => 5 };
const ANN = { key: 'ann', limit: { ...HOURLY_LIMIT, capacity: 5 } };

function credit(set: typeof NO_OVERRIDES, key: string, untilMs = HOUR_MS) {
  const counters = [{ key, untilMs, lengthMs: HOUR_MS }];
  return applyChange(set, { kind: 'credit', counters }, { findRules: () => undefined, now: 0 });
}

function creditBeforeManyOthers(first: string) {
  let set = credit(NO_OVERRIDES, first);
  for (let index = 0; index < 100; index += 1) set = credit(set, `other${index}`);
  return set;
}

test('a missed credit still invalidates the over-limit cache, once', () => {
  const overLimitCache = new OverLimitCache(100_000);
  let now = 5;
  const active = new ActiveOverrides({ ...OPTIONS, overLimitCache, monotonicNow: () => now });
  const set = creditBeforeManyOthers(ANN.key);
  overLimitCache.remember(ANN, 6, HOUR_MS);
  active.put(set);
  expect(overLimitCache.isStale(ANN, 5, false)).toBe(true);
  overLimitCache.revalidate(ANN, 6, 5);
  now = 10;
  active.put(set);
  expect(overLimitCache.isStale(ANN, 10, false)).toBe(false);
});

test('only a read sent after the invalidation is current, and a failed one is retried', () => {
  const cache = new OverLimitCache(100_000);
  cache.invalidate(5);
  cache.remember(ANN, 6, HOUR_MS, { readAt: 3 });
  expect(cache.isStale(ANN, 6, false)).toBe(true);
  cache.revalidate(ANN, 6, 4);
  expect(cache.isStale(ANN, 6, false)).toBe(true);
  cache.revalidate(ANN, null, 6);
  expect([7, 1006].map((now) => cache.isStale(ANN, now, false))).toEqual([false, true]);
});

test('a reread does not restore an entry that was evicted meanwhile', () => {
  const cache = new OverLimitCache(100_000);
  cache.revalidate(ANN, 6, 0);
  expect(cache.entryCount).toBe(0);
});

test('later credits do not evict the announcement of a lift', () => {
  let lifts = 0;
  const active = new ActiveOverrides({ ...OPTIONS, onLockoutsLifted: () => lifts++ });
  const set = creditBeforeManyOthers(LOCKOUTS_LIFTED_KEY);
  active.put(set);
  expect(lifts).toBe(1);
  active.put(credit(set, LOCKOUTS_LIFTED_KEY, HOUR_MS + 1));
  expect(lifts).toBe(2);
});
