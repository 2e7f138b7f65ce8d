/**
 * Decides whether to reconnect immediately. Proxies and load balancers routinely close connections to a healthy server.
 * So when the other side closes a stable connection, Weir reconnects without backoff, and calls may wait for the new
 * connection.
 */
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';

/** A connection counts as stable after this long. */
const STABLE_MS: DurationMs = 1000;
/** If reconnecting takes longer than this, the server is considered unavailable. */
const GRACE_PERIOD_MS: DurationMs = 250;

export class FastReconnect {
  #readyAt: MonotonicMs = 0;
  #endedAt: MonotonicMs = -Infinity;
  #isClosedLocally = false;
  /** True from the end of a stable connection until the first reconnect attempt succeeds or fails. */
  isActive = false;

  recordReady(now: MonotonicMs): void {
    this.#readyAt = now;
    this.#isClosedLocally = false;
    this.isActive = false;
  }

  recordLocalClose(): void {
    this.#isClosedLocally = true;
  }

  /** Records the end of a ready connection. Returns true to reconnect immediately. */
  recordEnd(now: MonotonicMs): boolean {
    if (this.#isClosedLocally || now - this.#readyAt < STABLE_MS) return false;
    this.#endedAt = now;
    this.isActive = true;
    return true;
  }

  /** True just after a stable connection ended, when a missing connection is not yet an outage. */
  isInGracePeriod(now: MonotonicMs): boolean {
    return now - this.#endedAt < GRACE_PERIOD_MS;
  }
}
