/**
 * Tells a client that hung up from a timeout. Envoy cancels the call in the same way for both, but only after a timeout
 * can it still serve the request. In doubt, a cancellation counts as a timeout, which leaves a note on the bill.
 */
import type { Cancellation } from '../../core/cancellation.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

/** Calls that were held up together arrive within this time, and only the first of them show how long they waited. */
const BURST_MS: DurationMs = 100;

export class HangUpDetector {
  readonly #wasStalledSince: (since: MonotonicMs) => boolean;
  #burstEndsMs: MonotonicMs = Number.NEGATIVE_INFINITY;

  /** `wasStalledSince` tells whether this process was too busy or paused to read its sockets. */
  constructor(wasStalledSince: (since: MonotonicMs) => boolean) {
    this.#wasStalledSince = wasStalledSince;
  }

  isHangUp({ arrivedMs, waitedMs, timeoutMs }: Cancellation): boolean {
    // Envoy's timer starts before the call arrives. The other half of the timeout is the margin for that.
    if (waitedMs < timeoutMs / 2)
      return arrivedMs >= this.#burstEndsMs && !this.#wasStalledSince(arrivedMs - timeoutMs);
    this.#burstEndsMs = Math.max(this.#burstEndsMs, arrivedMs + BURST_MS);
    return false;
  }
}
