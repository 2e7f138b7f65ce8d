/**
 * Logs the start and end of an overload. Near capacity, overload starts and ends several times per second. Such a
 * period is logged as a single overload.
 */
import type { DurationMs } from '../../core/time.ts';
import { scheduleOnce } from '../../runtime/clocks.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { OverloadController } from '../../wire/grpc/overload.ts';

/** An overload has ended once it has not recurred for this long. */
const QUIET_PERIOD_MS: DurationMs = 10_000;

/**
 * Returns a handler for `OverloadController.onChange`. The `overload ended` line counts the shed calls, because Envoy
 * may have allowed those requests without a rate limit decision.
 */
export function createOverloadLog(
  overload: Pick<OverloadController, 'shedCount'>,
  logger: Pick<Logger, 'warn'>,
): (isOverloaded: boolean) => void {
  let shedBefore = 0;
  let cancelEnd: (() => void) | null = null;
  const logEnd = (): void => {
    cancelEnd = null;
    logger.warn('overload ended', { turnedAway: overload.shedCount - shedBefore });
  };
  return (isOverloaded) => {
    if (!isOverloaded) cancelEnd = scheduleOnce(QUIET_PERIOD_MS, logEnd);
    else if (cancelEnd !== null) {
      cancelEnd();
      cancelEnd = null;
    } else {
      shedBefore = overload.shedCount;
      logger.warn('overloaded: this process receives more calls than it can handle');
    }
  };
}
