/** Estimates a replica's demand: the hits per second that clients request, whether allowed or rejected. */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

/** Demand below this value counts as zero, because a decaying average would never reach exactly zero. */
const PER_SECOND_MIN = 0.01;
/** Hits are batched for this long to avoid computing an exponential per hit. */
const BATCH_MS = 20;
/** An estimate averages over at least this long, so that the first hit does not look like a high rate. */
const AGE_MS_MIN = 250;

/**
 * Estimates the demand for a count quota as an exponential moving average. The average decays by elapsed time, so the
 * spacing of hits does not matter. The average starts at 0, so early estimates are scaled up (bias correction).
 * Otherwise, a new replica would request too small a share.
 */
export class Demand {
  readonly #timeConstantMs: DurationMs;
  #perMs = 0;
  #pendingHits = 0;
  #updatedAt: MonotonicMs;
  readonly #createdAt: MonotonicMs;
  #lastHitAt: MonotonicMs;

  /** `timeConstantMs` is the time in which a hit's weight decays to 1/e. */
  constructor(timeConstantMs: DurationMs, now: MonotonicMs) {
    this.#timeConstantMs = timeConstantMs;
    this.#updatedAt = now;
    this.#createdAt = now;
    this.#lastHitAt = now;
  }

  /** Time of the last hit, or of construction if there was none. */
  get lastHitAt(): MonotonicMs {
    return this.#lastHitAt;
  }

  record(hits: number, now: MonotonicMs): void {
    if (now - this.#updatedAt >= BATCH_MS) this.#update(now);
    this.#pendingHits += hits;
    this.#lastHitAt = now;
  }

  /** Returns 0 if the demand is negligible. */
  computeRate(now: MonotonicMs): number {
    this.#update(now);
    const age = Math.max(AGE_MS_MIN, now - this.#createdAt);
    // Bias correction: the average that a steady 1 hit/ms would have reached by this age.
    const weight = 1 - Math.exp(-age / this.#timeConstantMs);
    const perSecond = (this.#perMs / weight) * 1000;
    return perSecond < PER_SECOND_MIN ? 0 : perSecond;
  }

  #update(now: MonotonicMs): void {
    const elapsed = Math.max(0, now - this.#updatedAt);
    this.#perMs =
      this.#perMs * Math.exp(-elapsed / this.#timeConstantMs) +
      this.#pendingHits / this.#timeConstantMs;
    this.#pendingHits = 0;
    this.#updatedAt = Math.max(now, this.#updatedAt);
  }
}

const BIN_MS = 250;
/** The estimate covers at most 4 s. */
const BINS = 16;
/** The estimate covers at least this many full bins, so that a brief stall does not look like a change in demand. */
const BINS_MIN = 3;
/**
 * A difference of more than this many standard deviations counts as a change in demand. Steady random (Poisson) traffic
 * exceeds it in less than 1% of all estimates.
 */
const CHANGE_DEVIATIONS = 3.5;

/**
 * Estimates the demand for a rate quota as the mean since the last significant change. A moving average would be either
 * slow or noisy. Noise makes the leader move capacity between replicas, and no replica can use capacity while it moves.
 */
export class RateDemand {
  readonly #createdAt: MonotonicMs;
  /** Hits per time bin of BIN_MS. Index 0 is the current bin, which is incomplete. */
  readonly #hits = new Array<number>(BINS).fill(0);
  #binStartedAt: MonotonicMs;
  #lastHitAt: MonotonicMs;
  #perSecond = 0;
  #computedAt: MonotonicMs = -Infinity;

  constructor(now: MonotonicMs) {
    this.#createdAt = now;
    this.#binStartedAt = now;
    this.#lastHitAt = now;
  }

  /** Time of the last hit, or of construction if there was none. */
  get lastHitAt(): MonotonicMs {
    return this.#lastHitAt;
  }

  record(hits: number, now: MonotonicMs): void {
    this.#advance(now);
    this.#hits[0] = (this.#hits[0] as number) + hits;
    this.#lastHitAt = now;
  }

  /** A nonzero result is cached briefly, because every rejected request reads it. */
  computeRate(now: MonotonicMs): number {
    if (this.#perSecond > 0 && now - this.#computedAt < BATCH_MS) return this.#perSecond;
    this.#advance(now);
    const currentBinMs = Math.max(0, now - this.#binStartedAt);
    const fullBins = Math.round((this.#binStartedAt - this.#createdAt) / BIN_MS);
    let oldest = Math.min(BINS - 1, fullBins);
    for (let start = oldest; start >= 0; start = this.#findChange(oldest, currentBinMs))
      oldest = start;
    const ms = Math.max(AGE_MS_MIN, currentBinMs + oldest * BIN_MS);
    this.#computedAt = now;
    this.#perSecond = (this.#sumHits(oldest) * 1000) / ms;
    return this.#perSecond;
  }

  /** Finds the largest change in demand since bin `oldest`. Returns the first bin after that change, or -1. */
  #findChange(oldest: number, currentBinMs: DurationMs): number {
    const total = this.#sumHits(oldest);
    if (total === 0) return -1;
    let change = -1;
    let deviationsMax = CHANGE_DEVIATIONS;
    let recent = this.#sumHits(BINS_MIN - 1);
    for (let bin = BINS_MIN; bin < oldest; bin += 1) {
      recent += this.#hits[bin] as number;
      // Under steady demand, each hit falls in the recent bins with this probability, so `recent` is binomial.
      const ratio = (currentBinMs + bin * BIN_MS) / (currentBinMs + oldest * BIN_MS);
      const deviations = Math.abs(recent - total * ratio) / Math.sqrt(total * ratio * (1 - ratio));
      if (deviations <= deviationsMax) continue;
      deviationsMax = deviations;
      change = bin;
    }
    return change;
  }

  #sumHits(oldest: number): number {
    let sum = 0;
    for (let bin = 0; bin <= oldest; bin += 1) sum += this.#hits[bin] as number;
    return sum;
  }

  #advance(now: MonotonicMs): void {
    if (now - this.#binStartedAt < BIN_MS) return;
    const bins = Math.floor((now - this.#binStartedAt) / BIN_MS);
    this.#binStartedAt += bins * BIN_MS;
    for (let bin = BINS - 1; bin >= 0; bin -= 1)
      this.#hits[bin] = bin >= bins ? (this.#hits[bin - bins] as number) : 0;
  }
}
