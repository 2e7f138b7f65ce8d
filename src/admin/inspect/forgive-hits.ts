/** Finds the rejected hits that a raise removes from a counter. Recorded usage (`keep_periods`) is the proof. */
import type { DurationMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import { createLockoutCharge } from '../../limiter/lockouts/lockout-marker.ts';
import { computeAllowed, type Totals } from '../../limiter/usage/usage-counters.ts';
import { pause } from '../../runtime/waits.ts';
import { chargeCheck } from './descriptor-checks.ts';
import type { LockoutSources } from './read-lockout.ts';

/** The lock expires after this time if its holder crashes. */
const LOCK_MS: DurationMs = 10_000;
const LOCK_ATTEMPTS_MAX = 50;
const LOCK_PAUSE_MS: DurationMs = 20;

/** Hits from before `keep_periods` was set are in neither total, so both bound the result. */
export function countForgivable(used: number, oldLimit: number, totals: Totals | null): number {
  if (totals === null) return 0;
  return Math.max(0, Math.min(totals.charged, used - Math.max(oldLimit, computeAllowed(totals))));
}

/**
 * Runs `work` while no other process does so for the check's counter, because two raises would forgive the same hits.
 * The lock is a marker like that of a lockout. Rejects if it cannot be taken.
 */
export async function withCounterLock<T>(
  { key }: Check,
  { store, sharedKeyPrefix: prefix = '' }: LockoutSources,
  work: () => Promise<T>,
): Promise<T> {
  const createMarker = (): Check =>
    createLockoutCharge(`${prefix}forgive,${key.slice(prefix.length)}`, LOCK_MS, 1);
  for (let attempt = 0; attempt < LOCK_ATTEMPTS_MAX; attempt += 1) {
    const marker = createMarker();
    if ((await chargeCheck(marker, store)) !== null) break;
    if (marker.before === 0)
      return await work().finally(() =>
        chargeCheck(Object.assign(createMarker(), { isRefund: true }), store),
      );
    await pause(LOCK_PAUSE_MS, undefined);
  }
  throw new Error('cannot lock the counter');
}
