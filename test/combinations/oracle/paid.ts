/** "Paid limits" in docs/reference/costs.md. The returned hits and the flood marker are kept among the counters. */
import { addHits, type Counter, EMPTY, readCount, removeHits } from './counters.ts';
import type { Reading } from './decide.ts';
import type { Limit } from './limits.ts';
import { isQuota, type Plan, type PlanContext } from './plan.ts';
import { findEpochWindow } from './windows.ts';

const SHORT_WINDOW_MS = 60_000;
const WINDOW_END_MARGIN_MS = 10_000;

export function isPaid({ hasPlans, usageName, chargesAll, kind, lengthMs }: Limit): boolean {
  const isSold = hasPlans || usageName !== null;
  return isSold && !chargesAll && kind !== 'concurrent' && lengthMs > SHORT_WINDOW_MS;
}

/** Returns the counter of the limit's returned hits, which has a fixed window and depends on the limit's size. */
function toReturned(limit: Limit, now: number): Limit {
  const { kind, counterId, capacity, lengthMs } = limit;
  const window = kind === 'fixed_window' ? limit.window : findEpochWindow(lengthMs, now);
  return { ...limit, kind: 'fixed_window', window, counterId: `${counterId} returned ${capacity}` };
}

function toFloodMarker(limit: Limit): Limit {
  const counterId = `${limit.counterId} flood`;
  return { ...limit, kind: 'sliding_window', lengthMs: 1000, counterId };
}

function add(counters: Map<string, Counter>, limit: Limit, hits: number, now: number): void {
  counters.set(limit.counterId, addHits(counters.get(limit.counterId) ?? EMPTY, limit, hits, now));
}

/** Takes up to `hits` from the limit's returned hits in `counters`, and returns how many it found. */
export function takeReturned(
  counters: Map<string, Counter>,
  limit: Limit,
  hits: number,
  now: number,
): number {
  const returned = toReturned(limit, now);
  const counter = counters.get(returned.counterId) ?? EMPTY;
  const taken = Math.min(hits, readCount(counter, returned, now));
  if (taken > 0) counters.set(returned.counterId, removeHits(counter, returned, taken, now));
  return taken;
}

function isRejectedByAnotherRule(
  { settings }: PlanContext,
  { policy }: Plan,
  readings: readonly Reading[],
): boolean {
  const rejects = ({ limit, isOver }: Reading): boolean =>
    isOver &&
    !limit.isShadow &&
    !isQuota(limit, settings) &&
    !(isPaid(limit) && limit.lockoutMs > 0);
  return policy === 'independent' && readings.some(rejects);
}

/** Whether the limit's lockout must wait, because another rule rejects the client or has just done so. */
export function isFlooded(
  context: PlanContext,
  plan: Plan,
  readings: readonly Reading[],
  counters: ReadonlyMap<string, Counter>,
): (limit: Limit) => boolean {
  return (limit) => {
    const marker = toFloodMarker(limit);
    const isMarked = readCount(counters.get(marker.counterId) ?? EMPTY, marker, context.now) > 0;
    return isPaid(limit) && (isMarked || isRejectedByAnotherRule(context, plan, readings));
  };
}

/** Returns the readings of a rejected call after its paid limits got their hits back. Changes `counters`. */
export function returnHits(
  context: PlanContext,
  plan: Plan,
  readings: readonly Reading[],
  counters: Map<string, Counter>,
): Reading[] {
  const { now } = context;
  return readings.map((reading) => {
    const { limit, count, countBefore, hits, isOver } = reading;
    if (!isReturned(plan, reading, now)) return reading;
    add(counters, toReturned(limit, now), hits, now);
    if (count === countBefore) return reading;
    if (limit.lockoutMs > 0 && (!isOver || isRejectedByAnotherRule(context, plan, readings)))
      add(counters, toFloodMarker(limit), 1, now);
    return {
      ...reading,
      count: countBefore,
      counter: removeHits(reading.counter, limit, hits, now),
    };
  });
}

function isReturned({ policy, isEndOfStream }: Plan, reading: Reading, now: number): boolean {
  const { limit, action, hits, declared, count, countBefore, isPaidAfterwards } = reading;
  const isWorkDone =
    (isPaidAfterwards && reading.isNamedCost) || (isEndOfStream && declared === null);
  if (!isPaid(limit) || action === 'refund' || hits === 0 || isWorkDone) return false;
  const isFixed = limit.kind === 'fixed_window';
  if (count === countBefore) {
    const isOwnRejection = !isFixed && reading.isOver && reading.lockout === undefined;
    return policy !== 'all_or_nothing' && !reading.isCached && !isOwnRejection;
  }
  if (isFixed && limit.window.end - now <= WINDOW_END_MARGIN_MS) return false;
  return declared === 'upfront' || hits === 1 || countBefore >= limit.capacity;
}
