/**
 * Reads and lifts the lockout of a counter, for `weir explain`, `weir counter` and `weir lockout`. A lockout is stored
 * as a marker: an extra counter that is nonzero while the lockout lasts.
 */
import type { DurationMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import type { CounterStore } from '../../limiter/counter-store.ts';
import {
  buildLockoutKey,
  createLockoutCharge,
  getLockoutMs,
  LOCKOUT_KINDS,
  type LockoutKeyOptions,
  readRemainingMs,
} from '../../limiter/lockouts/lockout-marker.ts';
import { chargeCheck } from './descriptor-checks.ts';

export interface LockoutSources extends LockoutKeyOptions {
  readonly store: Pick<CounterStore, 'charge'>;
}

export interface LockoutReading {
  /** 0 if the counter is not locked out, or if `error` is set. */
  readonly remainingMs: DurationMs;
  readonly error: string | null;
}

export async function readLockout(check: Check, sources: LockoutSources): Promise<LockoutReading> {
  if (getLockoutMs(check) === 0) return { remainingMs: 0, error: null };
  const marker = createLockoutCharge(buildLockoutKey(check, sources), getLockoutMs(check), 0);
  const error = await chargeCheck(marker, sources.store);
  if (error !== null) return { remainingMs: 0, error: `cannot read the lockout: ${error}` };
  return { remainingMs: readRemainingMs(marker), error };
}

/**
 * Lifts the counter's lockouts, including those that the current limit ignores. Otherwise they would return when a
 * reload restores `block_for` or ends shadow mode. Resolves to an error message, or to null on success.
 */
export async function liftLockout(check: Check, sources: LockoutSources): Promise<string | null> {
  const lift = (kind: (typeof LOCKOUT_KINDS)[number]): Promise<string | null> => {
    // A stored lockout is capped at the charge's length, so a refund of any length ends it.
    const marker = createLockoutCharge(
      buildLockoutKey(check, sources, kind),
      getLockoutMs(check) || 1000,
      1,
    );
    marker.isRefund = true;
    return chargeCheck(marker, sources.store);
  };
  const errors = await Promise.all(LOCKOUT_KINDS.map(lift));
  // A server without scripts refuses the refund, which must not fail the reset of an ordinary limit.
  return getLockoutMs(check) === 0 ? null : (errors.find((error) => error !== null) ?? null);
}
