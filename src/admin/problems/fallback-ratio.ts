/** Measures the fraction of decisions that failure modes made, in the same way for `weir status` and `weir_problem`. */
import { RecentIncrease } from '../../core/recent-increase.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { Totals } from '../../telemetry/telemetry.ts';

/** Over a shorter time, a fault that comes and goes would start and end the problem `fallback` again and again. */
const WINDOW_MS: DurationMs = 60_000;
/** On a quiet replica, one stray timeout is a large fraction of the decisions, but needs no action. */
const DEGRADED_DECISIONS_MIN = 2;

export function computeFallbackRatio(degraded: number, requests: number): number {
  return degraded < DEGRADED_DECISIONS_MIN ? 0 : degraded / requests;
}

export class RecentFallbackRatio {
  readonly #requests = new RecentIncrease(WINDOW_MS);
  readonly #degraded = new RecentIncrease(WINDOW_MS);

  /** Returns the ratio of the last minute. Call it every few seconds, because new decisions are dated `now`. */
  update({ degraded, requests }: Totals, now: MonotonicMs): number {
    return computeFallbackRatio(
      this.#degraded.update(degraded, now),
      this.#requests.update(requests, now),
    );
  }
}
