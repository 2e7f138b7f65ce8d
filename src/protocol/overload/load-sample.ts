/** Tells from running totals whether callers time out, and whether calls keep the event loop busy. */

/**
 * Overload starts and lasts only if reading calls, or responding to them, takes this fraction of the time. Otherwise other
 * work keeps the event loop busy, such as an import, and shedding would not shorten the delay.
 */
const WORK_FRACTION_MIN = 0.2;
/** The event loop counts as busy if it is idle for less than this fraction of the time. */
const IDLE_FRACTION_MIN = 0.03;
/**
 * A cached response saves at least this much CPU time, which is subtracted from the measured idle time. Otherwise the
 * cache would create idle time and end the overload while the load is still high.
 */
const SAVED_PER_CACHE_HIT_MS = 0.001;
/** Fewer cancellations in a sample show no timeouts. */
const CANCELLATIONS_MIN = 4;
const MANY_CANCELED_FRACTION = 0.15;

export const EMPTY_SAMPLE = {
  atMs: 0,
  idleMs: 0,
  readMs: 0,
  respondMs: 0,
  calls: 0,
  canceled: 0,
  late: 0,
  shed: 0,
  cacheHits: 0,
};

/** Running totals at one moment. The difference between two samples describes the time between them. */
export type LoadSample = Readonly<typeof EMPTY_SAMPLE>;

export function subtractSample(later: LoadSample, earlier: LoadSample): LoadSample {
  const change = { ...later };
  for (const key of Object.keys(change) as (keyof LoadSample)[]) change[key] -= earlier[key];
  return change;
}

export function hasCancellations({ canceled }: LoadSample): boolean {
  return canceled >= CANCELLATIONS_MIN;
}

export function hasManyCancellations({ canceled, calls }: LoadSample): boolean {
  return canceled > MANY_CANCELED_FRACTION * calls;
}

/** Envoy also cancels a call if its own client hangs up, so a measured call must have been late too. */
export function hasTimeouts(change: LoadSample): boolean {
  return hasCancellations(change) && change.late > 0;
}

/** Returns true if the event loop had no idle time between two samples, other than what overload control saved. */
export function isBusy(change: LoadSample): boolean {
  const savedMs = change.cacheHits * SAVED_PER_CACHE_HIT_MS + estimateShedMs(change);
  return change.idleMs < IDLE_FRACTION_MIN * change.atMs + savedMs;
}

export function isBusyWithCalls(change: LoadSample): boolean {
  // The two times overlap if calls are answered without a store call, so they cannot be added.
  const workMs = Math.max(change.readMs, change.respondMs + estimateShedMs(change));
  return isBusy(change) && workMs >= WORK_FRACTION_MIN * change.atMs;
}

/** Returns how long it would have taken to respond to the shed calls, judging by those that were served. */
function estimateShedMs({ respondMs, calls, shed, cacheHits }: LoadSample): number {
  const served = calls - shed - cacheHits;
  return served > 0 ? (shed * respondMs) / served : 0;
}
