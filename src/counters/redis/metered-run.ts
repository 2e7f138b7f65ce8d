/**
 * Derives the readings of metered counters (token buckets, sliding windows and concurrency limits) from the reply of
 * charge.lua. A run consists of `times` charges to one counter, all with equal hits. The script applies as many as fit.
 * It returns the count before the run, and `detail`. Each charge gets the reading it would have had if the charges were
 * sent one by one.
 */
import { CONCURRENCY_RETRY_MS, type LimitWindow, type Meter } from '../../core/rules/window.ts';
import type { WallMs } from '../../core/time.ts';
import type { Charge } from '../../limiter/counter-store.ts';
import { applyCharge, toReportedCount } from '../count.ts';
import { computeHitTtlMs } from '../memory/sliding-window.ts';
import { chargeLevel } from '../memory/token-bucket.ts';

export interface MeteredRun {
  /** The hits of each charge. */
  readonly hits: number;
  times: number;
  /** The count before the next charge of the run. */
  count: number;
  /** Set from the reply, for VECTOR only: `after` and `appliedHits` of the charge. */
  after: number;
  appliedHits: number;
  /**
   * For a token bucket: the rounding error of `count`, which is `count` × window length minus the exact level. For a
   * sliding window: the milliseconds until it has quota for the last charge, or until it is empty. For a concurrency
   * limit: the slot.
   */
  detail: number;
}

/** Writes the reading of the run's next charge, and advances `run.count`. `now` is the Redis time. */
export function writeRunReading(run: MeteredRun, charge: Charge, now: WallMs): void {
  const { limit, hits, isRefund, isPayment = false } = charge;
  const { window } = limit;
  const { algorithm, capacity } = window.meter as Meter;
  if (algorithm === 'token_bucket') {
    const level = chargeLevel(charge, computeLevel(run, window), true);
    run.count = Math.ceil(level / window.lengthMs);
    run.detail = run.count * window.lengthMs - level;
    return;
  }
  charge.before = run.count;
  const after = applyCharge(run.count, charge);
  charge.after = toReportedCount(after, charge);
  const isAdded = !(isRefund || isPayment) && hits > 0 && after <= capacity;
  charge.resetMs = isAdded ? computeHitTtlMs(window, now) : run.detail;
  if (isAdded || isRefund || isPayment) run.count = after;
}

/** Writes the reading of a charge whose group the script evaluated as a unit. */
export function writeVectorReading(run: MeteredRun, charge: Charge): void {
  const { window } = charge.limit;
  const { algorithm } = window.meter as Meter;
  const isApplied = run.appliedHits !== 0;
  if (algorithm === 'token_bucket') {
    chargeLevel(charge, computeLevel(run, window), isApplied);
  } else if (algorithm === 'concurrent') {
    charge.resetMs = CONCURRENCY_RETRY_MS;
    if (run.detail > 0) charge.slot = run.detail;
  } else charge.resetMs = run.detail;
  charge.before = run.count;
  charge.after = isApplied ? run.after : toReportedCount(run.after, charge);
}

function computeLevel({ count, detail }: MeteredRun, { lengthMs }: LimitWindow): number {
  return count * lengthMs - detail;
}
