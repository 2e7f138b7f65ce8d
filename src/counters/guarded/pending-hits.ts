/**
 * Determines which hits and concurrency slot releases the store missed during an outage. Until replay.ts has sent them
 * to the store, the missed hits are added to the store's readings, so that clients cannot spend the same quota twice
 * right after recovery.
 */
import { isConcurrencyWindow, NO_WINDOW } from '../../core/rules/window.ts';
import { isOver } from '../../core/verdict/reading.ts';
import { type Charge, type ChargeGroup, ChargePolicy } from '../../limiter/counter-store.ts';
import { addHits, toReportedCount } from '../count.ts';
import { computeSlotExpiry } from '../memory/requests-in-flight.ts';
import { isStoreRelease, type LocalFallback } from './degrade.ts';
import { createHitBatch } from './draining-hits.ts';
import type { ReplayEntry } from './ledger.ts';

/**
 * Returns the replay ledger entry for a charge that its failure mode decided, or null if there is nothing to replay.
 */
export function createReplayEntry(
  charge: Charge,
  group: ChargeGroup,
  { now, replicas }: LocalFallback,
): ReplayEntry | null {
  const { key, limit, hits, slot = 0 } = charge;
  const { window } = limit;
  // Without a replay, the concurrency slot would stay taken until it expires.
  if (isStoreRelease(charge))
    return { key, limit, hits, slot, windowEnd: computeSlotExpiry(window, slot) };
  if (!wasConsumed(charge, group)) return null;
  // Reads the clock once. An end derived from the reading's `resetMs` could differ by a millisecond.
  const time = now();
  if (!window.isMetered) return { key, limit, hits, windowEnd: window.findEnd(time) };
  const batch = createHitBatch(window, charge, { now: time, replicas });
  return { key, limit, hits, windowEnd: batch.until, batches: [batch] };
}

/** Whether the hits were consumed, and the store would have counted them. */
function wasConsumed(charge: Charge, group: ChargeGroup): boolean {
  const { isRefund, isPayment, requiresQuota, before, after, limit } = charge;
  const { window, failureMode } = limit;
  if (isRefund || window === NO_WINDOW || isConcurrencyWindow(window)) return false;
  // A payment (a cost reported after the response) always counts, because the proxy reports it only once. With
  // `requiresQuota`, the request may be rejected and resent, so the payment counts only if the local counter had quota
  // left.
  if (isPayment === true) {
    return requiresQuota !== true || (failureMode === 'local' && before < limit.capacity);
  }
  // A read counts nothing, and neither does a group that was rejected as a whole.
  if (failureMode !== 'local' || after === before) return false;
  // Hits that were allowed although over the limit, as in shadow mode, count only in fixed windows.
  return !isOver(charge) || (!window.isMetered && group.isAllowedOverLimit?.(charge) === true);
}

/** Adds each charge's pending hits to its reading. */
export function addPendingHits(
  pendingHits: readonly number[],
  { charges, policy, requestId }: ChargeGroup,
): void {
  // These groups can no longer be rejected: a retry must get the result of its first attempt, and an all-or-nothing
  // group has already been charged.
  const isAllOrNothing = policy === ChargePolicy.ALL_OR_NOTHING;
  if (requestId !== '' || (isAllOrNothing && charges.some(({ hits }) => hits > 0))) return;
  for (const [index, charge] of charges.entries()) {
    const pending = pendingHits[index] as number;
    if (pending <= 0) continue;
    charge.before = addHits(charge.before, pending);
    charge.after =
      charge.requiresQuota === true && charge.hits === 0
        ? toReportedCount(charge.before, charge)
        : addHits(charge.after, pending);
  }
}

/** Whether the group was rejected only because of concurrency slots whose release awaits replay. */
export function isBlockedByPendingReleases(
  { charges }: ChargeGroup,
  pendingHits: readonly number[],
): boolean {
  let isBlocked = false;
  for (const [index, charge] of charges.entries()) {
    const { limit, after, isBinding } = charge;
    if (!isBinding || !isOver(charge)) continue;
    if (!isConcurrencyWindow(limit.window)) return false;
    if (after + (pendingHits[index] as number) > limit.capacity) return false;
    isBlocked = true;
  }
  return isBlocked;
}
