/**
 * Throttled logs for denied connections and failed requests. Lines are grouped by kind, such as a reason plus a
 * certificate subject. The first line of a kind is logged immediately. Repeats are logged at growing intervals, and say
 * how many lines were suppressed.
 */

import { LogThrottle } from '../../core/log-throttle.ts';
import { unmapAddress } from '../../core/socket-address.ts';
import type { MonotonicMs } from '../../core/time.ts';
import type { TlsRejection, WireRejection } from '../../protocol/tls/rejection.ts';
import type { Logger } from '../../telemetry/logger.ts';

/** Clients can invent certificate subjects, so the number of kinds is capped. Further kinds share one throttle. */
const KINDS_MAX = 100;

const DENIED_MESSAGE = 'denied a caller, so its requests are not rate limited';
/** These causes close a connection without denying its caller. All other causes log DENIED_MESSAGE. */
const MESSAGES_BY_CAUSE: Partial<Record<(TlsRejection | WireRejection)['cause'], string>> = {
  goaway: 'a caller closed its connection with an error, which aborted its calls',
  idle: 'closed an idle connection; the caller can reconnect',
};

export function createRejectionLog(
  port: string,
  logger: Pick<Logger, 'warn'>,
  now: () => MonotonicMs,
): (rejection: TlsRejection | WireRejection) => void {
  const throttle = new BoundedLogThrottle();
  return ({ cause, address, reason, subject }) => {
    const suppressed = throttle.record(`${reason} ${subject}`, now());
    if (suppressed < 0) return;
    logger.warn(`${port}: ${MESSAGES_BY_CAUSE[cause] ?? DENIED_MESSAGE}`, {
      cause,
      address: unmapAddress(address),
      reason,
      ...(subject === '' ? {} : { subject }),
      ...(suppressed === 0 ? {} : { leftOut: suppressed }),
    });
  };
}

/** Throttles each address separately, so that a script with a revoked token cannot hide other callers. */
export function createTokenRefusalLog(
  logger: Pick<Logger, 'warn'>,
  now: () => MonotonicMs,
): (address: string, reason: string) => void {
  const throttle = new BoundedLogThrottle();
  return (address, reason) => {
    const suppressed = throttle.record(`${address} ${reason}`, now());
    if (suppressed < 0) return;
    logger.warn('refused an admin token', {
      address: unmapAddress(address),
      reason,
      ...(suppressed === 0 ? {} : { leftOut: suppressed }),
    });
  };
}

/** Throttles each combination of `message` and `reason` separately. Put variable details in `reason` only. */
export function createThrottledLog(
  logger: Pick<Logger, 'warn'>,
  now: () => MonotonicMs,
): (message: string, reason: string) => void {
  const throttle = new BoundedLogThrottle();
  return (message, reason) => {
    const suppressed = throttle.record(`${message} ${reason}`, now());
    if (suppressed >= 0)
      logger.warn(message, suppressed === 0 ? { reason } : { reason, leftOut: suppressed });
  };
}

export class BoundedLogThrottle {
  readonly #throttle = new LogThrottle();

  /** Returns -1 if the line must be suppressed. Otherwise returns how many were suppressed since the last line. */
  record(kind: string, now: MonotonicMs): number {
    const throttle = this.#throttle;
    if (!throttle.has(kind) && throttle.size >= KINDS_MAX) throttle.forgetQuiet(now);
    const name = throttle.has(kind) || throttle.size < KINDS_MAX ? kind : '';
    return throttle.record(name, '', now)?.leftOut ?? -1;
  }
}
