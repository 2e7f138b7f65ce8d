/** Exponential backoff with jitter for reconnecting to the xDS control plane. */
import type { DurationMs } from '../../core/time.ts';

/** The delay has a minimum because each connection attempt blocks the event loop for a few milliseconds. */
const DELAY_MS_MIN: DurationMs = 100;

export interface BackoffOptions {
  readonly firstMs: DurationMs;
  readonly maxMs: DurationMs;
  /** Multiplies the delay after each attempt. A factor of 1 or less is replaced by 2, so that the delay grows. */
  readonly factor: number;
  /** Randomizes each delay to between 50% and 100% of its value, so that replicas do not reconnect together. */
  readonly hasJitter: boolean;
  /** Returns a number in [0, 1). */
  readonly random: () => number;
}

export class Backoff {
  readonly #options: BackoffOptions;
  #nextMs: DurationMs;

  constructor(options: BackoffOptions) {
    this.#options = options;
    this.#nextMs = options.firstMs;
  }

  next(): DurationMs {
    const { maxMs, factor, hasJitter, random } = this.#options;
    const delayMs = Math.max(DELAY_MS_MIN, Math.min(this.#nextMs, maxMs));
    this.#nextMs = Math.min(delayMs * (factor > 1 ? factor : 2), maxMs);
    return hasJitter ? delayMs * (0.5 + random() / 2) : delayMs;
  }

  reset(): void {
    this.#nextMs = this.#options.firstMs;
  }
}
