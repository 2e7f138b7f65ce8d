/** A limit's allowed and rejected requests over the last half hour. */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

export const STEP_MS: DurationMs = 10_000;
const STEPS_MAX = 210;
/** A shorter period could show only the start of a per-minute window, when even an attacker is allowed. */
const USUAL_SPAN_MS_MIN: DurationMs = 60_000;

/** Requests per second. */
export interface Traffic {
  readonly allowed: number;
  readonly rejected: number;
}

export interface Period extends Traffic {
  readonly startMs: MonotonicMs;
  readonly seconds: number;
  /** The chance that a request at a random time was rejected. Unlike the ratio of requests, a short burst hardly moves it. */
  readonly rejectionChance: number;
}

export class TrafficHistory {
  /** The time and the running totals at the start of each step, oldest first, and then the latest ones. */
  readonly #times: MonotonicMs[];
  readonly #allowed = [0, 0];
  readonly #rejected = [0, 0];
  /** The time, weighted by the fraction of requests that were rejected in it. */
  readonly #rejectingMs = [0, 0];

  constructor(startMs: MonotonicMs) {
    this.#times = [startMs, startMs];
  }

  add(allowed: number, rejected: number, now: MonotonicMs): void {
    const columns = [this.#times, this.#allowed, this.#rejected, this.#rejectingMs];
    if ((this.#times.at(-1) as number) - (this.#times.at(-2) as number) >= STEP_MS) {
      for (const column of columns) column.push(column.at(-1) as number);
      if (this.#times.length > STEPS_MAX) for (const column of columns) column.shift();
    }
    const last = this.#times.length - 1;
    const elapsedMs = now - (this.#times[last] as number);
    (this.#rejectingMs[last] as number) += (elapsedMs * rejected) / (allowed + rejected || 1);
    this.#times[last] = now;
    (this.#allowed[last] as number) += allowed;
    (this.#rejected[last] as number) += rejected;
  }

  get spanMs(): DurationMs {
    return (this.#times.at(-1) as number) - (this.#times[0] as number);
  }

  /** Returns about the last `lengthMs`, but no step that ended before `sinceMs`. */
  measureRecent(lengthMs: DurationMs, sinceMs: MonotonicMs = -Infinity): Period {
    const last = this.#times.length - 1;
    const startMs = Math.max((this.#times[last] as number) - lengthMs, sinceMs);
    return this.#measure(Math.min(this.#findStep(startMs), last - 1), last);
  }

  /** Returns the periods of about `lengthMs` that end at each step, newest first. */
  listOverlapping(lengthMs: DurationMs): Period[] {
    const steps = lengthMs / STEP_MS;
    const periods: Period[] = [];
    for (let end = this.#times.length - 2; end >= steps; end--)
      periods.push(this.#measure(end - steps, end));
    return periods;
  }

  /**
   * Splits the `spanMs` before `endMs` into periods of `lengthMs`. Returns their lower quartile of allowed requests and
   * their upper quartile of rejected ones, so that neither a burst nor a lull counts as usual. Returns null if the
   * history is too short.
   */
  measureUsual(endMs: MonotonicMs, lengthMs: DurationMs, spanMs: DurationMs): Traffic | null {
    const periods: Period[] = [];
    for (let end = this.#findStep(endMs); end > 0; ) {
      const start = this.#findStep((this.#times[end] as number) - lengthMs);
      const period = this.#measure(start, end);
      const isWhole = period.seconds * 1000 >= lengthMs;
      if (isWhole || (periods.length === 0 && period.seconds * 1000 >= USUAL_SPAN_MS_MIN))
        periods.push(period);
      end = endMs - period.startMs < spanMs ? start : 0;
    }
    if (periods.length === 0) return null;
    const sort = (field: keyof Traffic) => Float64Array.from(periods, (p) => p[field]).sort();
    const quartile = (periods.length - 1) >> 2;
    return {
      allowed: sort('allowed')[quartile] as number,
      rejected: sort('rejected').at(-1 - quartile) as number,
    };
  }

  /** Returns the last step that started at or before `atMs`, or else the first. */
  #findStep(atMs: MonotonicMs): number {
    return Math.max(
      0,
      this.#times.findLastIndex((time) => time <= atMs),
    );
  }

  #measure(from: number, to: number): Period {
    const subtract = (column: readonly number[]): number =>
      (column[to] as number) - (column[from] as number);
    const seconds = subtract(this.#times) / 1000 || 1;
    return {
      startMs: this.#times[from] as number,
      seconds,
      allowed: subtract(this.#allowed) / seconds,
      rejected: subtract(this.#rejected) / seconds,
      rejectionChance: subtract(this.#rejectingMs) / 1000 / seconds,
    };
  }
}
