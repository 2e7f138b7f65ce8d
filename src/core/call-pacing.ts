/** The parameters of adaptive batching, which the Redis store (call-pacer.ts) and `weir plan` share. */
import type { DurationMs } from './time.ts';

/** Calls are held only if at least this many requests arrive per hold time. */
export const PACED_REQUESTS_MIN = 1.5;
/** A call with this many charges is not held, because its fixed cost is already below 10%. */
export const FULL_CALL_CHARGES = 64;

/** Each further millisecond of hold time needs this many servers. */
const SERVERS_PER_MS = 8;
const HOLD_MS_MAX = 3;
const TIMEOUT_RATIO_MAX = 0.3;

/**
 * Returns how long a busy replica gathers requests for a call. More servers divide the requests into smaller calls, so
 * they need longer. The result is in whole milliseconds, like Node's timers, and 0 if the timeout is too short.
 */
export function computeHoldMs(servers: number, timeoutMs: DurationMs): DurationMs {
  const wantedMs = Math.ceil(servers / SERVERS_PER_MS);
  return Math.min(wantedMs, HOLD_MS_MAX, Math.floor(timeoutMs * TIMEOUT_RATIO_MAX));
}
