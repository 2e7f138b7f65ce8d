/** Metrics for leased charges. A `LeaseResult` is a label value. */

import type { MonotonicMs } from '../../core/time.ts';
import type { FailureMode } from '../../core/verdict/failure-mode.ts';
import type { Charge } from '../../limiter/counter-store.ts';

export type LeaseResult =
  /** Allowed by this replica's share. */
  | 'share'
  /** Allowed by the quota leader. */
  | 'leader'
  | 'over'
  /**
   * Rejected without a new decision: the query timed out, but the leader had already reported the limit as exhausted.
   */
  | 'withheld'
  /** Decided by the failure mode, because no decision arrived in time. */
  | 'lapsed'
  /** Counted in the inner store, because too many counters are already leased or the key is too long. */
  | 'untracked';

export class LeasedCounts {
  readonly results: Record<LeaseResult, number> = {
    share: 0,
    leader: 0,
    over: 0,
    withheld: 0,
    lapsed: 0,
    untracked: 0,
  };
  /** Number of charges decided by each failure mode. */
  readonly degraded = new Map<FailureMode, number>();
  /** Number of queries sent to the leader. */
  queries = 0;
  /** Hits that the leader granted but no charge used. */
  wastedHits = 0;

  /** Also marks the charge's limit, so that `weir status` can name it. */
  recordUntracked({ rule }: Charge, now: MonotonicMs): void {
    this.results.untracked += 1;
    if (rule?.tally) rule.tally.overflowedAt = now;
  }

  recordDegraded(mode: FailureMode): void {
    this.results.lapsed += 1;
    this.degraded.set(mode, (this.degraded.get(mode) ?? 0) + 1);
  }
}
