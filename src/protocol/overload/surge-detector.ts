/** Notices the start of a surge within milliseconds: calls that suddenly arrive at 1,000 per second or more. */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

/** So many calls within so short a time are a surge. */
const SURGE_CALLS = 32;
const SURGE_MS_MAX: DurationMs = 32;
/** Calls that arrive this soon after a surge belong to it. */
const LULL_MS_MIN: DurationMs = 10_000;

export class SurgeDetector {
  readonly #onSurge: () => void;
  #sampledCalls = 0;
  #sampledAtMs: MonotonicMs = -Infinity;
  #lastSurgeMs: MonotonicMs = -Infinity;

  constructor(onSurge: () => void) {
    this.#onSurge = onSurge;
  }

  /** `calls` is the total number of calls so far. */
  observe(calls: number, nowMs: MonotonicMs): void {
    if (calls - this.#sampledCalls >= SURGE_CALLS) {
      if (nowMs - this.#lastSurgeMs >= LULL_MS_MIN) this.#onSurge();
      this.#lastSurgeMs = nowMs;
    } else if (nowMs - this.#sampledAtMs < SURGE_MS_MAX) return;
    this.#sampledCalls = calls;
    this.#sampledAtMs = nowMs;
  }
}
