/**
 * The parameters of adaptive batching. A busy replica holds (delays) a Redis call briefly, so that the call carries
 * more requests. The Redis store (call-pacer.ts) and `weir plan` share these parameters.
 */
import type { DurationMs } from './time.ts';

/** Calls are held only if, on average, at least this many requests arrive during one hold. */
export const PACED_REQUESTS_MIN = 1.5;
/** A call with this many charges is not held, because the per-call overhead is already below 10% of its cost. */
export const FULL_CALL_CHARGES = 64;

/** Each group of this many Redis servers adds 1 ms to the hold time. */
const SERVERS_PER_MS = 8;
const HOLD_MS_MAX = 3;
const HOLD_TO_TIMEOUT_RATIO_MAX = 0.3;

/**
 * Returns the hold time in whole milliseconds. With more servers, each one gets fewer of the requests, so filling a
 * call takes longer. Returns 0 if `timeoutMs` is too short to spare 1 ms.
 */
export function computeHoldMs(servers: number, timeoutMs: DurationMs): DurationMs {
  const wantedMs = Math.ceil(servers / SERVERS_PER_MS);
  return Math.min(wantedMs, HOLD_MS_MAX, Math.floor(timeoutMs * HOLD_TO_TIMEOUT_RATIO_MAX));
}
