/**
 * The equivalents of envoyproxy/ratelimit's connection pool statistics. All servers of a topology share one instance,
 * so that no total decreases when a server is removed.
 */
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';

export class PoolCounts {
  /** Totals of connections that became ready, and of those that have closed since. */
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
  /** When Redis last returned an error for a whole charge call, or -Infinity if a call has succeeded since. */
  callRejectedAt: MonotonicMs = -Infinity;
  observeLatency: (durationMs: DurationMs) => void = () => {};
}
