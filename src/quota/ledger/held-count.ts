/**
 * This replica's share of a count quota (hits per fixed window), as granted in the Raft leader's lease responses. It
 * tracks cumulative totals for the current window, so receiving a grant twice has no effect. The share expires slightly
 * before its window ends, never after.
 */
import type { DurationMs, MonotonicMs, WallMs } from '../../core/time.ts';
import type { ReportItem } from './command.ts';
import type { CountGrant, OverflowAction } from './message.ts';
import { SpendResult } from './spend-result.ts';

/** A share is running low when only this fraction remains of what it had after the last lease response. */
const LOW_RATIO = 0.25;

/** The hits left in a window: `own` are in this share, and `free` were unallocated at the last lease response. */
export interface CountAvailability {
  readonly own: number;
  readonly free: number;
}

export class HeldCount {
  readonly kind = 'count';
  #window: WallMs = -1;
  #endsAt: MonotonicMs = -Infinity;
  #windowEndsAt: MonotonicMs = -Infinity;
  #granted = 0;
  #spent = 0;
  #returned = 0;
  /** The parts of `#spent` and `#returned` that were already reported. */
  #reportedSpent = 0;
  #reportedReturned = 0;
  #isRevoked = false;
  #whenInsufficient: OverflowAction = 'request-more';
  #free = 0;
  #isOutdated = false;
  #lowWatermark = 0;

  /**
   * Creates an empty share to replace one whose lease session has ended. The window's end and unallocated hits carry
   * over, because they do not depend on the session.
   */
  static replaceLost(lost: HeldCount): HeldCount {
    const share = new HeldCount();
    share.#endsAt = lost.#endsAt;
    share.#windowEndsAt = lost.#windowEndsAt;
    share.#free = lost.#free;
    share.#whenInsufficient = lost.#whenInsufficient === 'over' ? 'over' : 'request-more';
    return share;
  }

  /** Hits that can be spent while the lease and the window last. */
  get left(): number {
    return this.#granted - this.#spent - this.#returned;
  }

  /**
   * The part of `left` that can be returned to the ledger. If a client refunds hits that were already reported, the
   * ledger still counts them as spent, so they cannot be returned.
   */
  get returnable(): number {
    return this.#granted - Math.max(this.#spent, this.#reportedSpent) - this.#returned;
  }

  /** The window's hits that were granted to no replica, as of the last lease response. */
  get free(): number {
    return this.#free;
  }

  /** The share can be spent until this time. It is before the window's end, even with the maximum clock drift. */
  get endsAt(): MonotonicMs {
    return this.#endsAt;
  }

  /** The window's expected end. The leader's last response describes the window until this time. */
  get windowEndsAt(): MonotonicMs {
    return this.#windowEndsAt;
  }

  /** The window's start, or -1 without a grant. */
  get window(): WallMs {
    return this.#window;
  }

  get isRevoked(): boolean {
    return this.#isRevoked;
  }

  /** Whether the leader's last response said that the current window is exhausted. */
  isKnownOver(now: MonotonicMs): boolean {
    return this.#whenInsufficient === 'over' && now < this.#windowEndsAt;
  }

  /** Marks the leader's last response as outdated. Call it when the limit changes. */
  invalidate(): void {
    this.#whenInsufficient = 'request-more';
    this.#isOutdated = true;
  }

  /**
   * Returns null if the leader has reported nothing about the current window and limit. Even if the lease expires, no
   * other replica gets the `own` hits in this window.
   */
  getAvailability(now: MonotonicMs): CountAvailability | null {
    if (now >= this.#windowEndsAt || this.#isOutdated) return null;
    return { own: this.#isRevoked ? 0 : Math.max(0, this.left), free: this.#free };
  }

  /** Whether to request more before the next renewal. */
  isRunningLow(now: MonotonicMs): boolean {
    if (this.#whenInsufficient !== 'request-more') return now >= this.#endsAt;
    return this.left <= this.#lowWatermark || now >= this.#endsAt;
  }

  spend(hits: number, now: MonotonicMs): SpendResult {
    if (now >= this.#endsAt) return SpendResult.INSUFFICIENT;
    if (hits <= this.left && !this.#isRevoked) {
      this.#spent += hits;
      return SpendResult.SPENT;
    }
    if (this.#whenInsufficient === 'over') return SpendResult.OVER;
    return this.#whenInsufficient === 'leader' ? SpendResult.AT_LEADER : SpendResult.INSUFFICIENT;
  }

  /**
   * Refunds hits spent in this window and returns how many. The ledger sees a refund only as lower usage in later
   * reports.
   */
  refund(hits: number, now: MonotonicMs): number {
    if (now >= this.#endsAt) return 0;
    const refunded = Math.min(hits, this.#spent);
    this.#spent -= refunded;
    return refunded;
  }

  /** Spends up to `hits` and returns how many were spent. */
  spendUpTo(hits: number, now: MonotonicMs): number {
    if (now >= this.#endsAt || this.#isRevoked) return 0;
    const spentHits = Math.min(hits, Math.max(0, this.left));
    this.#spent += spentHits;
    return spentHits;
  }

  /** Applies a grant. The share is usable for `usableMs` from `sentAt`. */
  applyGrant(grant: CountGrant, sentAt: MonotonicMs, usableMs: DurationMs): void {
    if (grant.window < this.#window) return;
    if (grant.window > this.#window) this.#startWindow(grant);
    this.#granted = grant.granted;
    this.#endsAt = sentAt + usableMs;
    this.#windowEndsAt = sentAt + grant.endsInMs;
    this.#isRevoked = grant.isRevoked;
    this.#whenInsufficient = grant.beyond;
    this.#isOutdated = false;
    this.#free = grant.free;
    this.#lowWatermark = Math.floor(this.left * LOW_RATIO);
  }

  /**
   * Call this if the leader sent no grant although one was requested. An empty grant, such as that of an exhausted
   * quota, reserves no place in the ledger, so the ledger may since have run out of room for the share.
   */
  forgetEmptyGrant(): void {
    if (this.#granted === 0) this.#window = -1;
  }

  /** Releases the unspent hits beyond `keep`. They can no longer be spent. */
  release(keep: number): void {
    this.#returned += Math.max(0, Math.min(this.left - keep, this.returnable));
  }

  /** Returns the usage not yet reported, or null. The caller must report it. */
  takeUnreported(resource: string): ReportItem | null {
    const used = Math.max(0, this.#spent - this.#reportedSpent);
    const returned = this.#returned - this.#reportedReturned;
    if (used === 0 && returned === 0) return null;
    this.#reportedSpent += used;
    this.#reportedReturned = this.#returned;
    return { resource, window: this.#window, used, returned };
  }

  get hasUnreported(): boolean {
    return this.#spent > this.#reportedSpent || this.#returned !== this.#reportedReturned;
  }

  /**
   * Starts a new window from the ledger's totals. This share has spent nothing in that window, so no usage is missing.
   */
  #startWindow({ window, used, returned }: CountGrant): void {
    this.#window = window;
    this.#spent = used;
    this.#reportedSpent = used;
    this.#returned = returned;
    this.#reportedReturned = returned;
  }
}
