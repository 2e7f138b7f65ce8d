/**
 * The parameters of adaptive batching: a busy replica waits briefly, for the hold time, so that one Redis call carries
 * more requests. The Redis store (call-pacer.ts) and `weir plan` share these parameters.
 */
import type { DurationMs } from './time.ts';

/** Calls are held only if at least this many requests arrive per hold time. */
export const PACED_REQUESTS_MIN = 1.5;
/** A call with this many charges is not held, because the per-call overhead is already below 10% of its cost. */
export const FULL_CALL_CHARGES = 64;

/** The hold time grows by 1 ms for every this many Redis servers. */
const SERVERS_PER_MS = 8;
const HOLD_MS_MAX = 3;
const TIMEOUT_RATIO_MAX = 0.3;

/**
 * Returns how long a busy replica gathers requests for a call. With more servers, each one gets fewer of the requests,
 * so filling a call takes longer. The result is in whole milliseconds, like Node's timers, and 0 if the timeout is too
 * short.
 */
export function computeHoldMs(servers: number, timeoutMs: DurationMs): DurationMs {
  const wantedMs = Math.ceil(servers / SERVERS_PER_MS);
  return Math.min(wantedMs, HOLD_MS_MAX, Math.floor(timeoutMs * TIMEOUT_RATIO_MAX));
}
