import type { MonotonicMs } from '../time.ts';

/**
 * The statistics of a rule, named as in envoyproxy/ratelimit. The request path increments them in place, and the
 * metrics code reads them on each scrape.
 */
export class RuleStats {
  /** Hits of all matching requests, allowed or not. */
  totalHits = 0;
  /** Hits over the limit, including those in shadow mode. */
  overLimit = 0;
  /** Hits within the limit but above NEAR_LIMIT_RATIO × the limit. */
  nearLimit = 0;
  withinLimit = 0;
  /** The part of `overLimit` that the over-limit cache rejected. */
  overLimitWithLocalCache = 0;
  /** The part of `overLimit` that shadow mode allowed. */
  shadowMode = 0;
  /** Hits refunded with `is_negative_hits`. */
  totalNegativeHits = 0;
}

/**
 * The totals of one limit across all descriptor values. The request path increments them in place. They survive a
 * reload that leaves the limit unchanged.
 */
export class RuleTally {
  /** Identifies the limit within its rule, such as `100/minute`. */
  readonly limit: string;
  /** Hits within the limit, over it, and over it in shadow mode. */
  within = 0;
  over = 0;
  shadowed = 0;
  /** Charges within the limit, whatever their cost. A CONSUME is omitted, because its CHECK stands for the request. */
  allowedCharges = 0;
  /** Hits that were refunded, and concurrency slots that were released. */
  refunds = 0;
  /**
   * Requests that the limit rejected, and requests that it would have rejected without shadow mode. Payments (costs
   * charged after the response) are excluded.
   */
  rejections = 0;
  shadowRejections = 0;
  /** The part of `rejections` that says nothing about the limit: see `isDeliberate` in limiter/traffic-recorder.ts. */
  deliberateRejections = 0;
  /** Lockouts that `block_for` started, including those in shadow mode. */
  lockouts = 0;
  /** Peak utilization (count ÷ limit) of any counter in this minute and the previous one. */
  peakUtilization = 0;
  previousPeakUtilization = 0;
  /** Whether this process has received a CHECK for the limit, whose callers therefore report their costs afterward. */
  hasHadCheckCall = false;
  /** When a leased counter of this limit was last counted in the store, because it could not be leased. */
  overflowedAt: MonotonicMs | null = null;
  /** The sequence number of the last rule set that had this limit. RuleStatsRegistry uses it to drop old tallies. */
  lastGeneration = 0;

  constructor(limit: string) {
    this.limit = limit;
  }
}

/**
 * Returns the count above which hits are near the limit: floor(limit × ratio). It uses single precision, as
 * envoyproxy/ratelimit does, so that the near_limit statistics match exactly.
 */
export function computeNearThreshold(requestsPerUnit: number, ratio: number): number {
  return Math.floor(Math.fround(Math.fround(requestsPerUnit) * Math.fround(ratio)));
}
