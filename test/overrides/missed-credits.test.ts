/** The override set holds only the latest credits, so a replica that polls after many resets misses some. */
import { expect, test } from 'vitest';
import { HOURLY_LIMIT } from '../../src/counters/groups.ts';
import { OverLimitCache } from '../../src/limiter/over-limit-cache.ts';
import { ActiveOverrides } from '../../src/overrides/active-overrides.ts';
import {
  applyChange,
  LOCKOUTS_LIFTED_KEY,
  NO_OVERRIDES,
} from '../../src/overrides/override-set.ts';

const HOUR_MS = 3_600_000;
const OPTIONS = { nearLimitRatio: 0.8, wallNow: () => 0, monotonicNow: () => 0 };
const ANN = { key: 'ann', limit: { ...HOURLY_LIMIT, capacity: 5 } };

function creditBeforeManyOthers(first: string) {
  let set = NO_OVERRIDES;
  for (const key of [first, ...Array.from({ length: 100 }, (_, index) => `other${index}`)]) {
    const counters = [{ key, untilMs: HOUR_MS, lengthMs: HOUR_MS }];
    set = applyChange(set, { kind: 'credit', counters }, { findRules: () => undefined, now: 0 });
  }
  return set;
}

test('a missed credit still invalidates the over-limit cache, once', () => {
  const overLimitCache = new OverLimitCache(100_000);
  const active = new ActiveOverrides({ ...OPTIONS, overLimitCache });
  const set = creditBeforeManyOthers(ANN.key);
  overLimitCache.remember(ANN, 6, HOUR_MS);
  active.put(set);
  expect(overLimitCache.isStale(ANN, 0, Infinity)).toBe(true);
  overLimitCache.revalidate(ANN, 6, 0);
  active.put(set);
  expect(overLimitCache.isStale(ANN, 0, Infinity)).toBe(false);
});

test('a reread that a credit overtakes does not cache the old count', () => {
  const cache = new OverLimitCache(100_000);
  cache.bypass(ANN, HOUR_MS);
  cache.revalidate(ANN, 6, 0);
  expect(cache.lookUpResetMs(ANN, 0)).toBe(0);
});

test('later credits do not evict the announcement of a lift', () => {
  let lifts = 0;
  const active = new ActiveOverrides({ ...OPTIONS, onLockoutsLifted: () => lifts++ });
  active.put(creditBeforeManyOthers(LOCKOUTS_LIFTED_KEY));
  expect(lifts).toBe(1);
});
