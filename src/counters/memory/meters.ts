/** Selects the in-memory counter for an algorithm, and gives its size and TTL. */
import type { LimitWindow, Meter } from '../../core/rules/window.ts';
import type { DurationMs } from '../../core/time.ts';
import type { MeteredCount } from './metered-count.ts';
import { RequestsInFlight } from './requests-in-flight.ts';
import { SLICES, SlidingWindow } from './sliding-window.ts';
import { computeDrainMs, TokenBucket } from './token-bucket.ts';

export function createMeteredCount({ algorithm }: Meter): MeteredCount {
  if (algorithm === 'concurrent') return new RequestsInFlight();
  return algorithm === 'token_bucket' ? new TokenBucket() : new SlidingWindow();
}

/** The memory that one counter uses, as a multiple of a fixed window counter's. Rounded down; assumes short keys. */
const RELATIVE_SIZES: Readonly<Record<Meter['algorithm'], number>> = {
  token_bucket: 2,
  sliding_window: 2,
  concurrent: 3,
};

export function getCounterSize({ meter }: LimitWindow): number {
  return meter === null ? 1 : RELATIVE_SIZES[meter.algorithm];
}

/** A counter that is idle for this long is empty, unless payments have filled a token bucket beyond its burst. */
export function computeTtlMs(window: LimitWindow): DurationMs {
  return window.meter?.algorithm === 'token_bucket'
    ? computeDrainMs(window)
    : (window.lengthMs / SLICES) * (SLICES + 1);
}
