/**
 * This replica's share of a rate quota: a token bucket on the monotonic clock. A time daemon such as chrony may run
 * that clock up to 10% fast or slow, and the rate is then off by as much. A safety margin for this error would leave
 * 10% of every rate quota unused, so there is none.
 */

import type { RateQuota } from '../../core/rules/leased/quota.ts';
import { getQuotaUnitMs } from '../../core/rules/leased/quota.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { OverflowAction, RateGrant } from './message.ts';
import { RateBucket, type RateShareSize } from './rate-bucket.ts';
import { SpendResult } from './spend-result.ts';

/** How long an empty bucket counts as new. Even a share of 1 hit/s earns a token in this time. */
const INITIAL_FILL_MS: DurationMs = 1000;
const EMPTY_SIZE: RateShareSize = { rate: 0, burst: 0 };

export class HeldRate {
  readonly kind = 'rate';
  readonly #startedAt: MonotonicMs;
  readonly #unitMs: DurationMs;
  readonly #bucket: RateBucket;
  #whenInsufficient: OverflowAction = 'request-more';
  #isDepleted = false;
  /** Until this time, an empty bucket is still filling and is not over the limit. The first spend ends this period. */
  #fillingUntil = -Infinity;
  /**
   * Hits spent in the quota's current unit (such as this second), which ends at `#unitEnd`. Only these are refundable.
   */
  #spent = 0;
  #unitEnd = 0;

  constructor(quota: RateQuota, now: MonotonicMs) {
    this.#startedAt = now;
    this.#unitMs = getQuotaUnitMs(quota);
    this.#bucket = new RateBucket(this.#unitMs, EMPTY_SIZE, 0);
  }

  get size(): RateShareSize {
    return this.#bucket.size;
  }

  get burst(): number {
    return this.#bucket.burst;
  }

  /** Whether this replica has no share yet and expects one from the Raft leader. */
  get isPending(): boolean {
    return this.#bucket.rate === 0 && this.#whenInsufficient === 'request-more';
  }

  /** The tokens in the bucket when it was last used. */
  get left(): number {
    return this.#bucket.tokens;
  }

  getTokens(now: MonotonicMs): number {
    this.#bucket.take(0, this.#toElapsedMs(now));
    return this.left;
  }

  /** Whether the share ran out since the last lease response and could be increased. */
  isRunningLow(): boolean {
    return this.#isDepleted && (this.#whenInsufficient === 'request-more' || this.#bucket.rate > 0);
  }

  spend(hits: number, now: MonotonicMs): SpendResult {
    const elapsedMs = this.#toElapsedMs(now);
    if (this.#bucket.take(hits, elapsedMs)) {
      this.#recordSpent(hits, elapsedMs);
      this.#fillingUntil = -Infinity;
      return SpendResult.SPENT;
    }
    this.#isDepleted = true;
    if (this.#whenInsufficient === 'leader') return SpendResult.AT_LEADER;
    return this.#bucket.rate > 0 && elapsedMs >= this.#fillingUntil
      ? SpendResult.OVER
      : SpendResult.INSUFFICIENT;
  }

  /** Returns the hits spent in the current unit of time. */
  getSpent(now: MonotonicMs): number {
    this.#recordSpent(0, this.#toElapsedMs(now));
    return this.#spent;
  }

  /** Refunds hits spent in the current unit of time and returns how many. */
  refund(hits: number, now: MonotonicMs): number {
    const elapsedMs = this.#toElapsedMs(now);
    this.#recordSpent(0, elapsedMs);
    const refunded = Math.min(hits, this.#spent);
    this.#spent -= refunded;
    this.#bucket.add(refunded, elapsedMs);
    return refunded;
  }

  /** Applies a grant, or null for no share. Returns true if the rate or burst decreased. */
  applyGrant(grant: RateGrant | null, now: MonotonicMs): boolean {
    const previous = this.size;
    const { rate, burst } = grant ?? EMPTY_SIZE;
    this.#bucket.resize({ rate, burst }, this.#toElapsedMs(now));
    if (previous.rate === 0 && rate > 0)
      this.#fillingUntil = this.#toElapsedMs(now) + INITIAL_FILL_MS;
    if (grant !== null && grant.tokens > 0) this.#bucket.add(grant.tokens, this.#toElapsedMs(now));
    this.#whenInsufficient = grant?.beyond ?? 'request-more';
    this.#isDepleted = false;
    return rate < previous.rate || burst < previous.burst;
  }

  /** Empties the bucket, because no tokens accrue without a valid lease. */
  restart(now: MonotonicMs): void {
    this.#bucket.clear(this.#toElapsedMs(now));
    this.#spent = 0;
    this.#fillingUntil = this.#toElapsedMs(now) + INITIAL_FILL_MS;
  }

  /** Returns the time until the bucket has `hits` tokens, or Infinity if it never will. */
  computeWaitMs(hits: number): number {
    return this.#bucket.computeWaitMs(hits);
  }

  #recordSpent(hits: number, elapsedMs: number): void {
    if (elapsedMs >= this.#unitEnd) {
      this.#spent = 0;
      this.#unitEnd = elapsedMs - (elapsedMs % this.#unitMs) + this.#unitMs;
    }
    this.#spent += hits;
  }

  /** The bucket needs integer times. Rounding the total elapsed time keeps rounding errors from accumulating. */
  #toElapsedMs(now: MonotonicMs): number {
    return Math.floor(now - this.#startedAt);
  }
}
