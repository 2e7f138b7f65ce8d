/**
 * The equivalents of envoyproxy/ratelimit's connection pool statistics. The connections to all servers share one
 * instance, so totals never decrease when a server is removed.
 */
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';

export class PoolCounts {
  /** How many connections became ready, and how many of those closed. */
  connected = 0;
  closed = 0;
  /** Closed connections that Weir did not intend to close. */
  lost = 0;
  /** Connection attempts that ended before they were ready. */
  failedAttempts = 0;
  /** Script calls, each of which carries many requests, and their results. */
  calls = 0;
  replies = 0;
  failures = 0;
  /** Requests that reached the store's timeout, reached their caller's shorter deadline, or found the queue full. */
  timedOut = 0;
  shortDeadlineTimeouts = 0;
  overloaded = 0;
  /** When Redis last rejected a whole charge call. A successful call resets it to -Infinity. */
  callRejectedAt: MonotonicMs = -Infinity;
  observeLatency: (durationMs: DurationMs) => void = () => {};
  observeConnectTime: (durationMs: DurationMs) => void = () => {};
}
