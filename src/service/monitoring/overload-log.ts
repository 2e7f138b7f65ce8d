/**
 * Logs the start and end of an overload. Near capacity, the overload state flaps several times per second. The whole
 * period of flapping is logged as one overload.
 */
import type { DurationMs } from '../../core/time.ts';
import { scheduleOnce } from '../../runtime/clocks.ts';
import type { Logger } from '../../telemetry/logger.ts';

/** An overload has ended once it has not recurred for this long. */
const QUIET_PERIOD_MS: DurationMs = 10_000;

/**
 * Returns a handler for `OverloadOptions.onChange`. The `overload ended` line counts the shed calls, because Envoy
 * may have allowed those requests without a rate limit decision.
 */
export function createOverloadLog(
  logger: Pick<Logger, 'warn'>,
): (isOverloaded: boolean, shedCount: number) => void {
  let shedBefore = 0;
  let cancelEndTimer: (() => void) | null = null;
  const logEnd = (shedCount: number): void => {
    cancelEndTimer = null;
    logger.warn('overload ended', { turnedAway: shedCount - shedBefore });
  };
  return (isOverloaded, shedCount) => {
    if (!isOverloaded) cancelEndTimer = scheduleOnce(QUIET_PERIOD_MS, () => logEnd(shedCount));
    else if (cancelEndTimer !== null) {
      cancelEndTimer();
      cancelEndTimer = null;
    } else {
      shedBefore = shedCount;
      logger.warn('overloaded: this process receives more calls than it can handle');
    }
  };
}
