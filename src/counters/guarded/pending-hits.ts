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

/** Returns what must be replayed for a charge that failed in the store, or null if nothing. */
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
  if (!wouldStoreCount(charge, group)) return null;
  // `windowEnd` comes from the clock, because `time + resetMs` could be off by a millisecond.
  const time = now();
  if (!window.isMetered) return { key, limit, hits, windowEnd: window.findEnd(time) };
  const batch = createHitBatch(window, charge, { now: time, replicas });
  return { key, limit, hits, windowEnd: batch.until, batches: [batch] };
}

/** Whether the store would have counted these hits, had it been available. */
function wouldStoreCount(charge: Charge, group: ChargeGroup): boolean {
  const { isRefund, isPayment, before, after, limit } = charge;
  const { window, failureMode } = limit;
  if (isRefund || window === NO_WINDOW || isConcurrencyWindow(window)) return false;
  // A payment counts even over the limit, because Envoy reports it only once.
  if (isPayment === true) return true;
  // A read counts nothing, and neither does a group that was rejected as a whole.
  if (failureMode !== 'local' || after === before) return false;
  // Shadow mode, for example, allows hits over the limit. Only fixed windows count such hits.
  return !isOver(charge) || (!window.isMetered && group.isAllowedOverLimit?.(charge) === true);
}

/** Adds each charge's pending hits to its reading. */
export function addPendingHits(
  pendingHits: readonly number[],
  { charges, policy, requestId }: ChargeGroup,
): void {
  // Two kinds of group must keep their result. A retry must match its first attempt, and an all-or-nothing group has
  // already been charged.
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
