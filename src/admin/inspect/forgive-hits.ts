/** Finds the rejected hits that a raise removes from a counter. Recorded usage (`keep_periods`) is the proof. */
import type { DurationMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import { createLockoutCharge } from '../../limiter/lockouts/lockout-marker.ts';
import { computeAllowed } from '../../limiter/usage/usage-counters.ts';
import type { UsageRecorder } from '../../limiter/usage/usage-recorder.ts';
import { pause } from '../../runtime/waits.ts';
import { chargeCheck } from './descriptor-checks.ts';
import type { LockoutSources } from './read-lockout.ts';

/** The lock expires after this time if its holder crashes. */
const LOCK_MS: DurationMs = 10_000;
const LOCK_ATTEMPTS_MAX = 50;
const LOCK_PAUSE_MS: DurationMs = 20;

/**
 * Returns the hits to take off the check's reading, and records them first, so that no hit is forgiven twice. Hits from
 * before `keep_periods` was set are neither allowed nor rejected in the totals, so both bound the result.
 */
export async function claimForgivable(
  check: Check,
  oldLimit: number,
  billing: Pick<UsageRecorder, 'readTotals' | 'addForgiven'> | null,
  isDryRun = false,
): Promise<number> {
  if (billing === null) return 0;
  const [totals, forgiven] = await Promise.all([
    billing.readTotals(check),
    billing.addForgiven(check, 0),
  ]);
  if (totals === null || forgiven === null) return 0;
  const excess = check.after - Math.max(oldLimit, computeAllowed(totals));
  const hits = Math.max(0, Math.min(totals.charged - forgiven, excess));
  if (isDryRun || hits === 0) return hits;
  return (await billing.addForgiven(check, hits)) === null ? 0 : hits;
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
