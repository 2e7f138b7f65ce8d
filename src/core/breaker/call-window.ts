/**
 * Counts the calls, failures and slow calls of the last `windowMs` in a ring of buckets, for the circuit breaker.
 * Buckets expire as a whole, so the window may be up to one bucket shorter than `windowMs`.
 */
import type { DurationMs, MonotonicMs } from '../time.ts';

export class CallWindow {
  readonly #bucketMs: DurationMs;
  readonly #calls: number[];
  readonly #failures: number[];
  readonly #slow: number[];
  /** The number of the newest bucket, counted from the start of the monotonic clock. */
  #newest = 0;
  calls = 0;
  failures = 0;
  slow = 0;

  constructor(windowMs: DurationMs, bucketCount: number) {
    this.#bucketMs = windowMs / bucketCount;
    this.#calls = new Array<number>(bucketCount).fill(0);
    this.#failures = new Array<number>(bucketCount).fill(0);
    this.#slow = new Array<number>(bucketCount).fill(0);
  }

  record(now: MonotonicMs, isFailure: boolean, isSlow: boolean): void {
    this.advance(now);
    const index = this.#newest % this.#calls.length;
    this.#calls[index] = (this.#calls[index] as number) + 1;
    this.calls++;
    if (isFailure) {
      this.#failures[index] = (this.#failures[index] as number) + 1;
      this.failures++;
    }
    if (isSlow) {
      this.#slow[index] = (this.#slow[index] as number) + 1;
      this.slow++;
    }
  }

  /** Expires old buckets. If the clock stands still or steps back, none expires. */
  advance(now: MonotonicMs): void {
    const bucket = Math.floor(now / this.#bucketMs);
    const size = this.#calls.length;
    if (bucket - this.#newest >= size) {
      this.clear();
      this.#newest = bucket;
    }
    while (this.#newest < bucket) {
      this.#newest++;
      const index = this.#newest % size;
      this.calls -= this.#calls[index] as number;
      this.failures -= this.#failures[index] as number;
      this.slow -= this.#slow[index] as number;
      this.#calls[index] = this.#failures[index] = this.#slow[index] = 0;
    }
  }

  clear(): void {
    this.#calls.fill(0);
    this.#failures.fill(0);
    this.#slow.fill(0);
    this.calls = this.failures = this.slow = 0;
  }
}
