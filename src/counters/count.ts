/** Counter arithmetic that all stores share. Counts stay between 0 and COUNT_MAX. */
import { isOver } from '../core/verdict/reading.ts';
import { type Charge, COUNT_MAX, type StoreFailure } from '../limiter/counter-store.ts';

/** Fails a group if one of its limits has no time unit (NO_WINDOW). */
export const NO_UNIT_FAILURE: StoreFailure = {
  code: 'refused',
  text: 'cannot charge a counter whose limit has no unit',
};

/** Saturates at COUNT_MAX. A larger sum may be rounded, but it still exceeds COUNT_MAX, so the comparison is safe. */
export function addHits(count: number, hits: number): number {
  const sum = count + hits;
  return sum > COUNT_MAX ? COUNT_MAX : sum;
}

/** Stops at 0. */
export function subtractHits(count: number, hits: number): number {
  return count > hits ? count - hits : 0;
}

export function applyCharge(count: number, charge: Charge): number {
  return charge.isRefund ? subtractHits(count, charge.hits) : addHits(count, charge.hits);
}

/**
 * Returns how much remaining quota the charge needs. Only for sliding windows and token buckets, which do not count a
 * rejected charge.
 */
export function computeRequiredHits(charge: Charge): number {
  const { hits, isRefund, isPayment = false, requiresQuota = false } = charge;
  if (requiresQuota) return 1;
  return isRefund || isPayment ? 0 : hits;
}

/**
 * Returns the count to write into the reading. With `requiresQuota`, an exhausted counter reports one extra hit, so
 * that the charge is over the limit.
 */
export function toReportedCount(count: number, { requiresQuota, limit }: Charge): number {
  return requiresQuota === true && count >= limit.capacity ? addHits(count, 1) : count;
}

/**
 * Returns how many hits must expire before the limit allows `requiredHits` more. Returns `count` if the limit allows
 * them now or never will.
 */
export function computeExcess(count: number, requiredHits: number, capacity: number): number {
  const excess = count + requiredHits - capacity;
  return requiredHits > 0 && requiredHits <= capacity && excess > 0 ? excess : count;
}

/** Whether applying the charge to `count` would exceed a binding limit. A refund never does. */
export function wouldReject(count: number, charge: Charge): boolean {
  const { isBinding, isRefund, limit, hits } = charge;
  const after = toReportedCount(addHits(count, hits), charge);
  return isBinding && isOver({ isRefund, limit, after });
}
