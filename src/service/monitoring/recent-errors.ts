/** The fraction of recent requests for which the counter store failed. */
import type { MonotonicMs } from '../../core/time.ts';

/** Totals since startup. */
export interface RequestTotals {
  readonly requests: number;
  readonly failures: number;
}

/** The ratio is recomputed at most this often. It covers the requests since the previous computation. */
const INTERVAL_MS_MIN = 1000;

export class RecentErrors {
  readonly #readTotals: () => RequestTotals;
  readonly #monotonic: () => MonotonicMs;
  #previous: RequestTotals = { requests: 0, failures: 0 };
  #computedAt: MonotonicMs = -Infinity;
  #ratio = 0;

  constructor(read: () => RequestTotals, monotonic: () => MonotonicMs) {
    this.#readTotals = read;
    this.#monotonic = monotonic;
  }

  /** From 0 to 1, and 0 if there were no requests. */
  get ratio(): number {
    const now = this.#monotonic();
    if (now - this.#computedAt < INTERVAL_MS_MIN) return this.#ratio;
    const { requests, failures } = this.#readTotals();
    const newRequests = requests - this.#previous.requests;
    this.#ratio =
      newRequests <= 0 ? 0 : Math.min(1, (failures - this.#previous.failures) / newRequests);
    this.#previous = { requests, failures };
    this.#computedAt = now;
    return this.#ratio;
  }
}
