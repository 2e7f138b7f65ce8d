/**
 * This replica's shares of the global quotas. `Lessee` (`src/quota/peers/group`) implements the interface, and renews the
 * lease. A resource is a leased counter, named by its key.
 */

import type { Quota } from '../../core/rules/leased/quota.ts';
import type { DurationMs, MonotonicMs, WallMs } from '../../core/time.ts';
import type { HeldResource, ResponseOutcome } from '../ledger/holder.ts';
import type { HeldRoster } from '../ledger/ownership/roster.ts';
import type { SpendResult } from '../ledger/spend-result.ts';

export interface LeasedShares {
  /** The lease's expiry, or -Infinity without a lease. */
  readonly leasedUntil: MonotonicMs;
  /** Says which resources the quota leader has left to the inner store. */
  readonly roster: HeldRoster;
  /** Returns undefined if the resource is not tracked. */
  find(resource: string): HeldResource | undefined;
  /** Starts requesting shares, or updates the quota. Returns false if the resource cannot be leased. */
  track(resource: string, quota: Quota, now: MonotonicMs): boolean;
  /** Whether the lease request for this replica's first share of the resource is in flight or about to be sent. */
  isAwaitingGrant(resource: string): boolean;
  /** Returns null if there is no valid lease or the window has ended. */
  findSpendableShare(
    resource: string,
    now: MonotonicMs,
    wall: WallMs,
  ): HeldResource['share'] | null;
  spendHeld(held: HeldResource, hits: number, now: MonotonicMs, wall: WallMs): SpendResult;
  /**
   * Like `spendHeld`, but for a second attempt. The first attempt already added the hits to the demand that the quota
   * leader sees.
   */
  retrySpendHeld(held: HeldResource, hits: number, now: MonotonicMs, wall: WallMs): SpendResult;
  /**
   * Queries the quota leader. The promise never rejects. It resolves to null on timeout, and any hits that the leader
   * granted are then lost.
   */
  decide(query: LeaderQuery, timeoutMs: DurationMs): Promise<LeaderDecision | null>;
  /** Calls `listener` after each lease response, except duplicate or outdated ones. Returns an unsubscribe function. */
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
