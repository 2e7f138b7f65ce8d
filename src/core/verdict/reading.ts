/** Compares a counter reading with its limit, and writes substitute readings for failure modes. */
import type { Limit } from '../rules/limit.ts';
import type { DurationMs, WallMs } from '../time.ts';
import type { ForcedOutcome } from './failure-mode.ts';

/** The fields needed to compare a reading with its limit. */
export interface LimitReading {
  readonly isRefund: boolean;
  readonly after: number;
  readonly limit: Pick<Limit, 'capacity'>;
}

/** The fields of a charge that a failure mode reads and writes. */
export interface ForcedReading {
  readonly limit: Limit;
  readonly hits: number;
  readonly isRefund: boolean;
  before: number;
  after: number;
  appliedHits: number;
  resetMs: DurationMs;
}

/**
 * The single definition of "over the limit". A refund is never over, and neither is a zero-hit check at exactly the
 * limit.
 */
export function isOver({ isRefund, after, limit }: LimitReading): boolean {
  return !isRefund && after > limit.capacity;
}

/**
 * Writes a reading that produces the outcome: a count of 0 for `open` (allow), or a count above the limit for `closed`
 * (reject).
 */
export function writeForcedReading(
  reading: ForcedReading,
  outcome: ForcedOutcome,
  now: WallMs,
): void {
  const { limit, hits, isRefund } = reading;
  reading.before = 0;
  reading.after = outcome === 'open' || isRefund ? 0 : limit.capacity + Math.max(1, hits);
  reading.appliedHits = 0;
  reading.resetMs = limit.window.computeRemainingMs(now);
}
