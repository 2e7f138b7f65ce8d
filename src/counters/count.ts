/** Counter arithmetic that all stores share. Counts stay between 0 and COUNT_MAX. */
import { isOver } from '../core/verdict/reading.ts';
import { type Charge, COUNT_MAX, type StoreFailure } from '../limiter/counter-store.ts';

/** The failure of a group in which a limit has no time unit, and therefore no window (NO_WINDOW). */
export const NO_UNIT_FAILURE: StoreFailure = {
  code: 'refused',
  text: 'cannot charge a counter whose limit has no unit',
};

/** Saturates at COUNT_MAX. A larger sum may be inexact as a double, but it never rounds down to COUNT_MAX or below. */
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
 * Returns how many hits must fit within the limit for the charge to be applied. Only for sliding windows and token
 * buckets, which leave a rejected charge uncounted.
 */
export function computeRequiredHits(charge: Charge): number {
  const { hits, isRefund, isPayment = false, requiresQuota = false } = charge;
  if (requiresQuota) return 1;
  return isRefund || isPayment ? 0 : hits;
}

/**
 * Returns the count that a charge reports. If the charge requires remaining quota (`requiresQuota`) and none is left,
 * the result is one hit higher, so that the charge reads as over the limit.
 */
export function toReportedCount(count: number, { requiresQuota, limit }: Charge): number {
  return requiresQuota === true && count >= limit.capacity ? addHits(count, 1) : count;
}

/**
 * Returns how many hits must expire before `requiredHits` more fit. If the required hits already fit, or never can,
 * returns the whole `count`.
 */
export function computeExcess(count: number, requiredHits: number, capacity: number): number {
  const excess = count + requiredHits - capacity;
  return requiredHits > 0 && requiredHits <= capacity && excess > 0 ? excess : count;
}

/** Whether applying the charge to `count` would exceed its limit. A refund never does. */
export function wouldExceed(count: number, charge: Charge): boolean {
  const { isRefund, limit, hits } = charge;
  return isOver({ isRefund, limit, after: toReportedCount(addHits(count, hits), charge) });
}
