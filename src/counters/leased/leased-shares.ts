/**
 * This replica's shares, as provided by the Lessee (`src/peers/group`). A resource is a leased counter, named by its
 * key.
 */
import type { HeldResource, ResponseOutcome } from '../../core/quota/holder.ts';
import type { Quota } from '../../core/quota/quota.ts';
import type { SpendResult } from '../../core/quota/spend-result.ts';
import type { DurationMs, MonotonicMs, WallMs } from '../../core/time.ts';

export interface LeasedShares {
  /** The lease's expiry, or -Infinity without a lease. */
  readonly leasedUntil: MonotonicMs;
  /** Returns undefined if the resource is not tracked. */
  find(resource: string): HeldResource | undefined;
  /** Starts requesting shares, or updates the quota. Returns false if the resource cannot be leased. */
  track(resource: string, quota: Quota, now: MonotonicMs): boolean;
  /** Whether a lease request for the resource's first hits is imminent or in flight. */
  isAwaitingGrant(resource: string): boolean;
  /** Returns null if there is no valid lease or the window has ended. */
  findSpendableShare(
    resource: string,
    now: MonotonicMs,
    wall: WallMs,
  ): HeldResource['share'] | null;
  spendHeld(held: HeldResource, hits: number, now: MonotonicMs, wall: WallMs): SpendResult;
  /** Like `spendHeld`, for hits that are already included in the demand reported to the quota leader. */
  retrySpendHeld(held: HeldResource, hits: number, now: MonotonicMs, wall: WallMs): SpendResult;
  /**
   * Queries the quota leader, and never rejects. Resolves to null on timeout, and any hits that the leader granted are
   * then lost.
   */
  decide(query: LeaderQuery, timeoutMs: DurationMs): Promise<LeaderDecision | null>;
  /** Calls `listener` after each lease response that is not stale. Returns an unsubscribe function. */
  onResponse(listener: (outcome: ResponseOutcome) => void): () => void;
}

/** Requests up to `hits` hits of a resource, but no fewer than `least`. */
export interface LeaderQuery {
  readonly resource: string;
  readonly quota: Quota;
  /** At least 1. */
  readonly hits: number;
  /** From 1 to `hits`. */
  readonly least: number;
}

export interface LeaderDecision {
  /** SPENT, OVER, or INSUFFICIENT if the leader cannot decide. */
  readonly result: SpendResult;
  /** The number of hits granted: from `least` to `hits` if the result is SPENT. */
  readonly admitted: number;
}
