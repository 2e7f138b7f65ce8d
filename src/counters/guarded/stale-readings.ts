/**
 * A store that refuses writes still serves zero-hit checks, and refunds that find no hits. Its count lacks the reported
 * costs since, which only the local fallbacks have. So the reading raises the fallback's count (last-readings.ts), and the
 * fallback decides. With another failure mode, the stale count is the best that there is.
 */
import { isConcurrencyWindow } from '../../core/rules/window.ts';
import { isOver } from '../../core/verdict/reading.ts';
import type { Charge, ChargeGroup, StoreFailure } from '../../limiter/counter-store.ts';
import { createInternalGroup } from '../groups.ts';

const STALE_FAILURE: StoreFailure = { code: 'refused', text: 'redis: the server refuses writes' };

/** Whether the local fallback must replace the reading of a request's charge. */
export function isLeftToFallback(charge: Charge): boolean {
  if (charge.isStale !== true) return false;
  const { limit, hits, isRefund, appliedHits } = charge;
  if (limit.failureMode !== 'local' || isConcurrencyWindow(limit.window)) return false;
  // A refund has applied hits if it is a retry, whose first attempt was written.
  return isRefund ? appliedHits === 0 : hits === 0 && !isOver(charge);
}

/** Returns a failure of the charges that are left to the fallback, or null if there are none. */
export function findStaleFailure(group: ChargeGroup): StoreFailure | null {
  // An operator's command must get the store's own count.
  if (group.retriesRefunds !== true) return null;
  let stale: Charge[] | null = null;
  for (const charge of group.charges) if (isLeftToFallback(charge)) (stale ??= []).push(charge);
  if (stale === null) return null;
  const { policy, requestId } = group;
  return { ...STALE_FAILURE, parts: [createInternalGroup(stale, { policy, requestId })] };
}
