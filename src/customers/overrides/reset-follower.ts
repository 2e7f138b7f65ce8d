/** Applies the resets, credits and lifts that the override set announces to the counts that this process remembers. */
import type { OverLimitCache } from '../../limiter/cache/over-limit-cache.ts';
import { Rereader, type RereaderOptions } from '../../limiter/cache/rereader.ts';
import type { RememberedCounts } from '../../limiter/counter-store.ts';
import { monotonicNow, wallNow } from '../../runtime/clocks.ts';
import {
  CREDITED_COUNTERS_MAX,
  type CreditedCounter,
  LOCKOUTS_LIFTED_KEY,
} from './override-set.ts';

export interface ResetFollowerOptions extends RereaderOptions {
  readonly overLimitCache: OverLimitCache | null;
  readonly lastReadings: RememberedCounts | null;
  readonly lockouts: RememberedCounts;
  readonly onLift: () => void;
}

export function createResetFollower(
  options: ResetFollowerOptions,
): (credits: readonly CreditedCounter[]) => Promise<void> {
  const { overLimitCache, lastReadings, lockouts, onLift } = options;
  // Only the cache rejects clients while Redis is available, so it goes first.
  const sources = [overLimitCache, lockouts, lastReadings].filter((source) => source !== null);
  const rereader = new Rereader(sources, options);
  let seen = new Set<string>();
  return (credits) => {
    const unseen = credits.filter((credit) => !seen.has(JSON.stringify(credit)));
    seen = new Set(credits.map((credit) => JSON.stringify(credit)));
    const counters = unseen.filter(({ key }) => key !== LOCKOUTS_LIFTED_KEY);
    // A reread is not enough for the cache, because a reply from before the reset may still arrive and be cached.
    for (const { key, untilMs } of counters)
      if (untilMs > wallNow()) overLimitCache?.credit(key, monotonicNow() + untilMs - wallNow());
    const mayHaveMissed = counters.length >= CREDITED_COUNTERS_MAX;
    const hasLift = counters.length < unseen.length;
    if (hasLift) onLift();
    const keys = counters.map(({ key }) => key);
    return rereader.run(keys, mayHaveMissed ? sources : hasLift ? [lockouts] : []);
  };
}
