/**
 * A fixed-bucket histogram that is fast enough for the request path and does not allocate. The bounds include
 * envoyproxy/ratelimit's defaults (5 ms to 10 s), so existing `le` queries keep working. Weir adds bounds below 5 ms,
 * and one at Envoy's default timeout of 20 ms.
 */
import type { DurationMs } from '../core/time.ts';

/** Inclusive upper bounds. */
export const BUCKET_BOUNDS_MS: readonly DurationMs[] = [
  0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 20, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000,
];

/**
 * For statsd, the histogram also has a bucket for each millisecond up to this one, which takes all longer durations.
 */
export const PER_MS_DURATION_MAX = 1000;

/** In a snapshot, the per-millisecond counts follow the bounded buckets, the +Inf bucket and the sum. */
const MILLISECOND_BUCKETS_OFFSET = BUCKET_BOUNDS_MS.length + 2;

/** Extracts the per-millisecond counts from a snapshot or a delta of two snapshots. */
export function getMillisecondBuckets(snapshot: readonly number[]): readonly number[] {
  return snapshot.slice(MILLISECOND_BUCKETS_OFFSET);
}

export class DurationHistogram {
  readonly boundsMs: readonly DurationMs[];
  /** Per bucket, not cumulative. The last bucket is +Inf. */
  readonly #counts: Float64Array;
  /**
   * The number of observations for each whole millisecond, rounded down as in envoyproxy/ratelimit. Null unless
   * enabled.
   */
  readonly #millisecondBuckets: Float64Array | null;
  #sumMs = 0;

  /** `withMillisecondBuckets` is for statsd, which needs individual durations. It requires the default bounds. */
  constructor(withMillisecondBuckets = false, boundsMs = BUCKET_BOUNDS_MS) {
    this.boundsMs = boundsMs;
    this.#counts = new Float64Array(boundsMs.length + 1);
    this.#millisecondBuckets = withMillisecondBuckets
      ? new Float64Array(PER_MS_DURATION_MAX + 1)
      : null;
  }

  /** NaN and negative durations count as 0. A duration can be negative if the clock jumps backward. */
  observe(durationMs: DurationMs, count = 1): void {
    const ms = durationMs > 0 ? durationMs : 0;
    const { boundsMs } = this;
    let bucket = 0;
    while (bucket < boundsMs.length && ms > (boundsMs[bucket] as number)) bucket += 1;
    (this.#counts[bucket] as number) += count;
    this.#sumMs += ms * count;
    if (this.#millisecondBuckets !== null) {
      (this.#millisecondBuckets[Math.min(Math.trunc(ms), PER_MS_DURATION_MAX)] as number) += count;
    }
  }

  get count(): number {
    return this.#counts.reduce((sum, count) => sum + count, 0);
  }

  get sumMs(): DurationMs {
    return this.#sumMs;
  }

  /** Returns the bucket counts, the sum in milliseconds and the per-millisecond counts. */
  snapshot(): number[] {
    return [...this.#counts, this.#sumMs, ...(this.#millisecondBuckets ?? [])];
  }

  /** Adds another histogram's snapshot, or a delta of two. */
  add(snapshot: readonly number[]): void {
    for (const bucket of this.#counts.keys()) {
      (this.#counts[bucket] as number) += snapshot[bucket] ?? 0;
    }
    this.#sumMs += snapshot[this.#counts.length] ?? 0;
    const millisecondBuckets = this.#millisecondBuckets;
    if (millisecondBuckets === null) return;
    for (const ms of millisecondBuckets.keys())
      (millisecondBuckets[ms] as number) += snapshot[MILLISECOND_BUCKETS_OFFSET + ms] ?? 0;
  }

  /** Returns the number of observations at or below each bound. */
  computeCumulativeCounts(): number[] {
    let sum = 0;
    return this.boundsMs.map((_, bucket) => {
      sum += this.#counts[bucket] as number;
      return sum;
    });
  }
}
