/** Decides how long a charge group may wait for Redis. */
import { type CallTimeout, computeTimeoutMs } from '../../core/call-timeout.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { ChargeGroup } from '../../limiter/counter-store.ts';

/** Always reserved from a caller's deadline for delivering the response. Timers alone can be 1 ms late. */
export const RESPONSE_MARGIN_MS: DurationMs = 2;
/** The minimum timeout of a group that no client waits for. */
const BACKGROUND_TIMEOUT_MS: DurationMs = 2000;

export function computeGroupDeadline(
  { deadlineMs, isBackground }: ChargeGroup,
  now: MonotonicMs,
  timeout: CallTimeout,
): MonotonicMs {
  const deadline = deadlineMs > 0 ? deadlineMs : Infinity;
  const timeoutMs =
    isBackground === true
      ? Math.max(BACKGROUND_TIMEOUT_MS, timeout.timeoutMs)
      : computeTimeoutMs(timeout, deadline - now);
  return Math.min(now + timeoutMs, deadline - RESPONSE_MARGIN_MS);
}
