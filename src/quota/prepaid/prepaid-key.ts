/**
 * A hot counter for which this replica has charged hits in advance, to spend them in memory. The store counts prepaid
 * hits immediately, so no other replica can spend the same quota. Prepaid hits expire when the counter's window ends.
 * To avoid spending them too late, the replica measures the window's remaining time from when it *sent* the charge, and
 * subtracts 1% for clock drift.
 *
 * Each advance charge is called a chunk. It covers the expected demand, but at most an eighth of the remaining quota.
 * Chunks therefore shrink near the limit, and the last hits are charged individually. Unspent hits are lost when the
 * window ends or the process dies.
 */

import type { Limit } from '../../core/rules/limit.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { Charge, CounterName } from '../../limiter/counter-store.ts';
import { Demand } from '../ledger/demand.ts';

/** A chunk covers the hits expected in this period, so about 10 store calls/s replace thousands of calls/s. */
const CHUNK_PERIOD_MS: DurationMs = 100;
/** Chunks are this multiple of the expected demand. */
const HEADROOM = 1.5;
/** A chunk is at most the remaining quota divided by this. */
const REMAINING_DIVISOR = 8;
/** Smaller chunks save no calls. */
const CHUNK_MIN = 2;
/** Maximum relative clock drift between hosts. */
const DRIFT_RATIO_MAX = 0.01;
const DEMAND_WINDOW_MS: DurationMs = 1000;

export class PrepaidKey {
  readonly name: CounterName;
  readonly limit: Limit;
  readonly #demand: Demand;
  #unspentHits = 0;
  /**
   * The counter's value right after the last successful chunk. Readings rise toward this value as the prepaid hits are
   * spent.
   */
  #countAfterChunk = 0;
  /** The counter's value in the last reply, even if that chunk was rejected. */
  #count = 0;
  #spendableUntil: MonotonicMs = -Infinity;
  /** The latest time at which the window of the prepaid hits can end. */
  #windowEnd: MonotonicMs = -Infinity;
  /** The next chunk is charged when `#unspentHits` falls to this value. */
  #lowWatermark = 0;
  /** No chunk is charged before this time. */
  #pausedUntil: MonotonicMs = -Infinity;
  #lostHits = 0;
  isChunkInFlight = false;

  constructor({ key, scope, suffix }: CounterName, limit: Limit, now: MonotonicMs) {
    this.name = { key, scope, suffix };
    this.limit = limit;
    this.#demand = new Demand(DEMAND_WINDOW_MS, now);
  }

  getHitsPerSecond(now: MonotonicMs): number {
    return this.#demand.computeRate(now);
  }

  /** Spends the charge's hits and writes its reading. Returns false if the prepaid hits do not cover it. */
  spend(charge: Charge, now: MonotonicMs): boolean {
    const { hits, limit } = charge;
    this.#demand.record(hits, now);
    const before = this.#countAfterChunk - this.#unspentHits;
    if (hits > this.#unspentHits || now >= this.#spendableUntil || before + hits > limit.capacity)
      return false;
    this.#unspentHits -= hits;
    charge.before = before;
    charge.after = before + hits;
    charge.appliedHits = hits;
    charge.resetMs = Math.max(1, Math.ceil(this.#spendableUntil - now));
    return true;
  }

  /** Returns the number of hits to prepay now, or 0. */
  computeChunk(limit: number, now: MonotonicMs): number {
    const haveHitsExpired = now >= this.#spendableUntil;
    if (this.isChunkInFlight || now < this.#pausedUntil) return 0;
    if (!haveHitsExpired && this.#unspentHits > this.#lowWatermark) return 0;
    const remaining = limit - (haveHitsExpired ? 0 : this.#count);
    const expectedHits = Math.ceil(
      this.getHitsPerSecond(now) * (CHUNK_PERIOD_MS / 1000) * HEADROOM,
    );
    const chunk = Math.min(expectedHits, Math.floor(remaining / REMAINING_DIVISOR));
    return chunk < CHUNK_MIN ? 0 : chunk;
  }

  /** Records the store's response to a chunk. If the chunk would exceed the limit, the store has not charged it. */
  applyChunk(chunk: Charge, sentAt: MonotonicMs, now: MonotonicMs): void {
    const { before, appliedHits, resetMs } = chunk;
    this.#updateWindow(sentAt + resetMs, now + resetMs);
    this.#spendableUntil = Math.max(this.#spendableUntil, sentAt + resetMs * (1 - DRIFT_RATIO_MAX));
    this.#count = before + appliedHits;
    if (appliedHits === 0) {
      this.pause(now);
      return;
    }
    this.#countAfterChunk = this.#count;
    this.#unspentHits += appliedHits;
    this.#lowWatermark = Math.floor(this.#unspentHits / 2);
  }

  /** Backs off after a failed or rejected chunk. */
  pause(now: MonotonicMs): void {
    this.#pausedUntil = now + CHUNK_PERIOD_MS;
  }

  /** Gives up the unspent hits. Returns how many to refund, and the deadline for the refund. */
  takeUnspent(now: MonotonicMs): { readonly hits: number; readonly until: MonotonicMs } {
    const hits = now < this.#spendableUntil ? this.#unspentHits : 0;
    this.#lostHits += this.#unspentHits - hits;
    this.#unspentHits = 0;
    return { hits, until: this.#spendableUntil };
  }

  /** Returns the hits that expired unspent since the last call. */
  takeLost(): number {
    const lost = this.#lostHits;
    this.#lostHits = 0;
    return lost;
  }

  /** The reading's window ends between `earliest` and `latest`. If it is a new window, the unspent hits are lost. */
  #updateWindow(earliest: MonotonicMs, latest: MonotonicMs): void {
    if (earliest - this.#windowEnd > this.limit.window.lengthMs / 2) {
      this.#lostHits += this.#unspentHits;
      this.#unspentHits = 0;
      this.#spendableUntil = -Infinity;
    }
    this.#windowEnd = latest;
  }
}
