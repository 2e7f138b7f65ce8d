/**
 * Tracks the Redis calls that await a reply, oldest first.
 *
 * Normally one call is in flight, and new groups queue for the next. A queued group can then wait for two round trips:
 * the current call's and its own. If Redis is slow, that exceeds the timeout. So another call may start once the last
 * one has been in flight for CALL_INTERVAL_RATIO × the timeout.
 *
 * If Redis is farther away, CALLS_MAX calls are spread evenly over its round trip. More calls would only pile up at an
 * unresponsive server.
 */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { StoreFailure } from '../../limiter/counter-store.ts';
import type { ChargeCall } from './charge-call.ts';
import type { QueuedCharges } from './charge-queue.ts';

/**
 * charge.lua remembers the last 8 calls that it applied. That covers all calls in flight on two connections that are
 * lost in a row.
 */
const CALLS_MAX = 4;
const CALL_INTERVAL_RATIO = 0.2;

export class CallsInFlight {
  readonly #intervalMs: DurationMs;
  readonly #calls: ChargeCall[] = [];
  /** The duration of the last call. */
  roundTripMs: DurationMs = 0;

  constructor(timeoutMs: DurationMs) {
    this.#intervalMs = timeoutMs * CALL_INTERVAL_RATIO;
  }

  get isEmpty(): boolean {
    return this.#calls.length === 0;
  }

  /** When the next call may start: Infinity at CALLS_MAX, and -Infinity with no call in flight. */
  get nextCallAt(): MonotonicMs {
    const { length } = this.#calls;
    if (length === CALLS_MAX) return Infinity;
    return length === 0
      ? -Infinity
      : (this.#calls[length - 1] as ChargeCall).sentAt +
          Math.max(this.#intervalMs, this.roundTripMs / CALLS_MAX);
  }

  /** Infinity if no call is in flight. */
  get oldestSentAt(): MonotonicMs {
    return this.#calls[0]?.sentAt ?? Infinity;
  }

  /** Infinity if no caller is waiting. */
  get earliestDeadline(): MonotonicMs {
    let earliest = Infinity;
    for (const call of this.#calls) earliest = Math.min(earliest, call.earliestDeadline);
    return earliest;
  }

  get hasWaiters(): boolean {
    return this.#calls.some((call) => call.hasWaiters);
  }

  begin(call: ChargeCall, now: MonotonicMs): void {
    call.sentAt = now;
    this.#calls.push(call);
  }

  end(call: ChargeCall): void {
    const index = this.#calls.indexOf(call);
    if (index >= 0) this.#calls.splice(index, 1);
  }

  /** See {@link ChargeCall.abandonExpired}. */
  abandonExpired(
    now: MonotonicMs,
    toFailure: (entry: QueuedCharges) => StoreFailure,
  ): QueuedCharges[] {
    return this.#calls.flatMap((call) => call.abandonExpired(now, toFailure));
  }
}
