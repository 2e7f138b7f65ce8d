/**
 * Records charges in their rule's statistics. As in envoyproxy/ratelimit, one request can have some hits within the
 * limit, some near it and some over it.
 */
import type { Rule } from '../rules/rule.ts';
import { isOver, type LimitReading } from '../verdict/reading.ts';
import type { RuleStats } from './rule-stats.ts';

/** Records a charge that moved the counter from `before` to `after`. */
export function recordCharge(stats: RuleStats, rule: Rule, before: number, after: number): void {
  const { nearThreshold: near } = rule;
  const { capacity, window } = rule.limit;
  const hits = after - before;
  recordUtilization(rule, after);
  if (after <= capacity) {
    stats.withinLimit += hits;
    if (after > near) stats.nearLimit += before >= near ? hits : after - near;
    tallyWithin(rule, hits);
    return;
  }
  let overHits = hits;
  // In a fixed window, a rejected request uses up the remaining quota, so some of its hits are within the limit. This
  // does not apply to metered limits (sliding windows and token buckets).
  if (before < capacity && !window.isMetered) {
    overHits = after - capacity;
    stats.nearLimit += capacity - Math.max(near, before);
    if (rule.tally !== null) rule.tally.within += capacity - before;
  }
  recordOverLimit(stats, rule, overHits);
}

/** Records hits that were rejected without a store call, because their counter is cached as over its limit. */
export function recordCachedOverLimit(stats: RuleStats, rule: Rule, hits: number): void {
  stats.overLimitWithLocalCache += hits;
  recordUtilization(rule, rule.limit.capacity + hits);
  recordOverLimit(stats, rule, hits);
}

/**
 * Records a request that was rejected under `charge: all_or_nothing`. All of its hits count as over the limit. `after`
 * is the value that the counter would have reached.
 */
export function recordRejected(stats: RuleStats, rule: Rule, hits: number, after: number): void {
  stats.overLimit += hits;
  recordUtilization(rule, after);
  if (rule.tally !== null) rule.tally.over += hits;
}

/** Records a rejection by `block_for`, by a limit of 0 or of a CHECK. `count` is the counter's reading, which may be within the limit. */
export function recordLockedOut(stats: RuleStats, rule: Rule, hits: number, count: number): void {
  recordUtilization(rule, count);
  recordOverLimit(stats, rule, hits);
}

/** Records hits that a failure mode allowed or rejected. Their effect on the counter is unknown. */
export function recordDegraded(
  stats: RuleStats,
  rule: Rule,
  check: LimitReading & { readonly hits: number },
): void {
  if (check.isRefund) return;
  if (!isOver(check)) {
    stats.withinLimit += check.hits;
    tallyWithin(rule, check.hits);
    return;
  }
  recordOverLimit(stats, rule, check.hits);
}

function recordOverLimit(stats: RuleStats, rule: Rule, hits: number): void {
  const { tally, shadowMode } = rule;
  stats.overLimit += hits;
  if (shadowMode) stats.shadowMode += hits;
  if (tally === null) return;
  if (shadowMode) tally.shadowed += hits;
  else tally.over += hits;
}

function tallyWithin({ tally }: Rule, hits: number): void {
  if (tally !== null) tally.within += hits;
}

/**
 * Records the peak utilization (count ÷ limit). Limits of 0 and overrides for a single descriptor are excluded.
 * Otherwise, one throttled client would hide how close all other clients are to the limit.
 */
function recordUtilization(rule: Rule, count: number): void {
  const { tally } = rule;
  if (tally === null) return;
  const { capacity } = rule.limit;
  // Most counts are not a new peak, so this test multiplies instead of dividing, which is faster.
  if (count <= tally.peakUtilization * capacity) return;
  if (capacity > 0 && rule.isKeyOverride !== true) tally.peakUtilization = count / capacity;
}
