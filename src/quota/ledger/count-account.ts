/**
 * The quota ledger's account for a count quota (hits per fixed window), with one share for each session (one run of a
 * replica). Granted hits are *outstanding* until the session reports them as used or returned. If the session ends or
 * gets a share in a later window first, the hits are *stranded*: written off, because their usage is unknown.
 * These invariants hold for any order of commands:
 *
 * - `granted = used + returned + stranded + outstanding`, with `outstanding` summed over all shares.
 * - A grant never pushes `taken`, the window's granted and unreturned hits, above the limit. Lowering the limit can
 *   leave `taken` above it.
 *
 * When a window starts, `granted` is reset to the hits still outstanding. Shares from earlier windows do not count
 * against the current limit.
 */

import { type CountQuota, computeWindowStart } from '../../core/rules/leased/quota.ts';
import type { WallMs } from '../../core/time.ts';
import {
  type Allocate,
  type CommandOutcome,
  DONE,
  type ReportItem,
  rejectCommand,
  type SessionId,
} from './command.ts';
import { type CountShare, computeOutstanding } from './share.ts';

/** Totals for one window, including the hits outstanding when it began. */
export interface CountTotals {
  readonly granted: number;
  readonly used: number;
  readonly returned: number;
  readonly stranded: number;
}

const NO_TOTALS: CountTotals = { granted: 0, used: 0, returned: 0, stranded: 0 };

export class CountAccount {
  readonly kind = 'count';
  quota: CountQuota;
  readonly shares = new Map<SessionId, CountShare>();
  window: WallMs;
  taken = 0;
  totals = NO_TOTALS;

  constructor(quota: CountQuota, now: WallMs) {
    this.quota = quota;
    this.window = computeWindowStart(quota, now);
  }

  get outstanding(): number {
    let sum = 0;
    for (const share of this.shares.values()) sum += computeOutstanding(share);
    return sum;
  }

  /** Returns the hits available at `time`, which may be in a later window than the account's. */
  getRemaining(time: WallMs, limit: number = this.quota.limit): number {
    if (computeWindowStart(this.quota, time) > this.window) return limit;
    return Math.max(0, limit - this.taken);
  }

  /** Whether the limit was lowered below `taken`. Replicas must then return all unspent hits. */
  isOvercommitted(time: WallMs): boolean {
    return computeWindowStart(this.quota, time) <= this.window && this.taken > this.quota.limit;
  }

  /** Whether the account can be removed: it has no shares, and no hits count against the current window. */
  isIdle(time: WallMs): boolean {
    return (
      this.shares.size === 0 &&
      (this.taken === 0 || computeWindowStart(this.quota, time) > this.window)
    );
  }

  advanceWindow(now: WallMs): void {
    const window = computeWindowStart(this.quota, now);
    if (window <= this.window) return;
    this.window = window;
    this.taken = 0;
    this.#resetTotals();
  }

  allocate({ session, amount }: Allocate, term: number, nextGeneration: number): CommandOutcome {
    const added = Math.min(amount, this.getRemaining(this.window));
    const previous = this.#findCurrentShare(session);
    const granted = (previous?.granted ?? 0) + added;
    if (added <= 0 || !Number.isSafeInteger(granted)) return rejectCommand('nothing-left');
    if (!Number.isSafeInteger(this.totals.granted + added)) this.#resetTotals();
    if (previous === null) this.removeShare(session);
    const { used, returned } = previous ?? { used: 0, returned: 0 };
    const shareVersion = { term, generation: nextGeneration };
    this.shares.set(session, { ...shareVersion, window: this.window, granted, used, returned });
    this.taken += added;
    this.totals = { ...this.totals, granted: this.totals.granted + added };
    return { kind: 'shared', generation: nextGeneration, amount: added };
  }

  /** Shares of a count quota are never revoked. If the limit is lowered below `taken`, replicas return hits instead. */
  revoke(): CommandOutcome {
    return rejectCommand('other-kind');
  }

  ack(): CommandOutcome {
    return rejectCommand('other-kind');
  }

  /**
   * Applies a session's usage, unless its share has moved to another window. Returns the hits reported beyond the
   * grant.
   */
  report(session: SessionId, { window, used, returned }: ReportItem): number {
    const share = this.shares.get(session);
    if (share?.window !== window) return 0;
    const outstanding = computeOutstanding(share);
    const spent = Math.min(used, outstanding);
    const acceptedReturns = Math.min(returned, outstanding - spent);
    this.shares.set(session, {
      ...share,
      used: share.used + spent,
      returned: share.returned + acceptedReturns,
    });
    if (window === this.window) this.taken -= acceptedReturns;
    const { totals } = this;
    this.totals = {
      ...totals,
      used: totals.used + spent,
      returned: totals.returned + acceptedReturns,
    };
    return used + returned - spent - acceptedReturns;
  }

  /** Removes the session's share and strands its outstanding hits. */
  removeShare(session: SessionId): CommandOutcome {
    const share = this.shares.get(session);
    if (share === undefined) return DONE;
    this.shares.delete(session);
    const stranded = this.totals.stranded + computeOutstanding(share);
    this.totals = { ...this.totals, stranded };
    return DONE;
  }

  /** Called when a session gets a new ID. A count share cannot move to the new ID, so removes it and returns false. */
  reassign(session: SessionId, _newSession: SessionId): boolean {
    this.removeShare(session);
    return false;
  }

  /** Moves the account back to the window of `now`. That window's usage is no longer known, so `taken` is kept. */
  rewind(now: WallMs): void {
    this.window = Math.min(this.window, computeWindowStart(this.quota, now));
  }

  /** Returns the first violated invariant, or null. */
  findViolation(): string | null {
    const { granted, used, returned, stranded } = this.totals;
    const { outstanding } = this;
    if (granted !== used + returned + stranded + outstanding) {
      return `inconsistent totals: granted ${granted}, but used ${used}, returned ${returned}, stranded ${stranded} and outstanding ${outstanding}`;
    }
    let currentHits = 0;
    for (const share of this.shares.values()) {
      if (computeOutstanding(share) < 0 || share.window > this.window)
        return 'a share is overspent or belongs to a future window';
      if (share.window === this.window) currentHits += share.granted - share.returned;
    }
    return this.taken < currentHits
      ? `inconsistent totals: ${this.taken} hits are taken, but shares hold ${currentHits}`
      : null;
  }

  #findCurrentShare(session: SessionId): CountShare | null {
    const share = this.shares.get(session);
    return share?.window === this.window ? share : null;
  }

  #resetTotals(): void {
    this.totals = { ...NO_TOTALS, granted: this.outstanding };
  }
}
