import type { DurationMs, MonotonicMs } from './time.ts';

/** An increase is remembered for at most this fraction of the window too long. */
const STEPS_MAX = 20;

/** Measures how much a total, which starts at 0, has grown within a sliding window. */
export class RecentIncrease {
  readonly #windowMs: DurationMs;
  #steps: { readonly endsAt: MonotonicMs; amount: number }[] = [];
  #total = 0;

  constructor(windowMs: DurationMs) {
    this.#windowMs = windowMs;
  }

  /** Growth since the previous call is dated `now`. Instances that are updated together cover the same time. */
  update(total: number, now: MonotonicMs): number {
    const amount = Math.max(0, total - this.#total);
    this.#total = total;
    this.#steps = this.#steps.filter(({ endsAt }) => now - endsAt < this.#windowMs);
    const last = this.#steps.at(-1);
    if (last !== undefined && now < last.endsAt) last.amount += amount;
    else this.#steps.push({ endsAt: now + this.#windowMs / STEPS_MAX, amount });
    return this.#steps.reduce((sum, step) => sum + step.amount, 0);
  }
}
