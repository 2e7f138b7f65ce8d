/**
 * Writes a charge's reading from a share. The exact global count is unknown, so readings are estimates:
 *
 * - For a count quota (a window longer than a second), the count is the limit minus the available hits. Those are this
 *   replica's unspent hits plus the hits that no replica held at the last lease renewal. The count resets with the
 *   window on this host's clock.
 * - For a rate quota (per second), the share is a token bucket, and a half-empty bucket reads as half the limit. `left`
 *   is the number of tokens in the bucket.
 * - A rejected charge reads as the limit plus its hits (at least 1).
 */

import type { DurationMs, MonotonicMs, WallMs } from '../../core/time.ts';
import { addHits } from '../../counters/count.ts';
import type { Charge } from '../../limiter/counter-store.ts';
import type { HeldCount } from '../ledger/held-count.ts';
import type { HeldRate } from '../ledger/held-rate.ts';
import type { Moment } from '../ledger/lease-clock.ts';

/** Rate quotas are always per second. */
const RATE_RESET_MS: DurationMs = 1000;

export type Share = HeldCount | HeldRate;

/** Writes the reading after the charge's hits were spent. */
export function writeAllowedReading(charge: Charge, share: Share, { at: now, wall }: Moment): void {
  const { hits } = charge;
  const after = Math.max(hits, estimateSpent(charge, share, now));
  charge.before = after - hits;
  charge.after = after;
  charge.appliedHits = hits;
  writeResetAndRemaining(charge, share, wall);
}

/**
 * Writes the reading without spending, for a zero-hit check or a charge whose request was rejected by another limit.
 */
export function writeCurrentReading(charge: Charge, share: Share, { at: now, wall }: Moment): void {
  charge.before = estimateSpent(charge, share, now);
  charge.after = charge.before;
  charge.appliedHits = 0;
  writeResetAndRemaining(charge, share, wall);
}

/** Writes the reading after `hits` were refunded. */
export function writeRefundedReading(
  charge: Charge,
  share: Share,
  hits: number,
  moment: Moment,
): void {
  const { at: now, wall } = moment;
  charge.after = estimateSpent(charge, share, now);
  charge.before = charge.after + hits;
  charge.appliedHits = 0 - hits;
  writeResetAndRemaining(charge, share, wall);
}

export function writeRejectedReading(charge: Charge, share: Share, wall: WallMs): void {
  const { capacity, window } = charge.limit;
  charge.before = capacity;
  charge.after = addHits(capacity, Math.max(1, charge.hits));
  charge.appliedHits = 0;
  charge.left = 0;
  charge.resetMs = share.kind === 'count' ? window.computeRemainingMs(wall) : RATE_RESET_MS;
}

/** Returns a value from 0 to the limit. The result is 0 until the leader reports on the current window. */
function estimateSpent({ limit }: Charge, share: Share, now: MonotonicMs): number {
  const { capacity } = limit;
  if (share.kind === 'count') {
    if (now >= share.windowEndsAt) return 0;
    return Math.max(0, capacity - Math.max(0, share.left) - share.free);
  }
  if (share.burst === 0) return capacity;
  return capacity - Math.floor((capacity * share.getTokens(now)) / share.burst);
}

function writeResetAndRemaining(charge: Charge, share: Share, wall: WallMs): void {
  if (share.kind === 'count') {
    charge.resetMs = charge.limit.window.computeRemainingMs(wall);
    return;
  }
  charge.left = share.left;
  charge.resetMs = RATE_RESET_MS;
}
