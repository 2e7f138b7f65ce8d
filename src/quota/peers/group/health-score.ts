/**
 * A replica's self-reported health from 0 to 1. The leader gives a healthier replica a larger share of a rate quota.
 * The score is a product of factors, so any single problem lowers it. It never reaches 0, because a replica without a
 * share could not show that it has recovered.
 */

import type { DurationMs, MonotonicMs } from '../../../core/time.ts';
import { Poller } from '../../../runtime/poller.ts';
import type { QuotaOptions } from '../../ledger/options.ts';

export interface HealthReadings {
  /** Time since the leader's last lease response, or 0 before the first lease request. */
  readonly responseAgeMs: DurationMs;
  readonly loopLagMs: DurationMs;
  /** The fraction of decisions for which the counter store failed. */
  readonly errorRatio: number;
  readonly isStoreHealthy: boolean;
}

const SCORE_MIN = 0.05;
/** Event loop lag up to this value does not lower the score. */
const HEALTHY_LAG_MS = 20;
/** At this lag, the replica is too slow to respond to any request in time. */
const UNHEALTHY_LAG_MS = 500;
/** A replica can still decide leased limits while Redis is unavailable, so an outage only halves the score. */
const STORE_DOWN_FACTOR = 0.5;

const SAMPLE_INTERVAL_MS = 100;
const LAG_DECAY = 0.9;

export function computeHealthScore(
  readings: HealthReadings,
  { renewMs, ttlMs }: Pick<QuotaOptions, 'renewMs' | 'ttlMs'>,
): number {
  const { responseAgeMs, loopLagMs, errorRatio, isStoreHealthy } = readings;
  const score =
    rampDown(responseAgeMs, 2 * renewMs, ttlMs) *
    rampDown(loopLagMs, HEALTHY_LAG_MS, UNHEALTHY_LAG_MS) *
    (1 - Math.min(1, Math.max(0, errorRatio))) *
    (isStoreHealthy ? 1 : STORE_DOWN_FACTOR);
  return Math.max(SCORE_MIN, score);
}

/** Returns 1 up to `healthy`, falling linearly to 0 at `unhealthy`. */
function rampDown(value: number, healthy: number, unhealthy: number): number {
  return Math.min(1, Math.max(0, (unhealthy - value) / (unhealthy - healthy)));
}

/** Measures event loop lag as a peak that decays by 10% per sample. */
export class LoopLag {
  readonly #monotonic: () => MonotonicMs;
  readonly #poller = new Poller(() => this.#sample());
  #expectedAt: MonotonicMs = 0;
  #lagMs: DurationMs = 0;

  constructor(monotonic: () => MonotonicMs) {
    this.#monotonic = monotonic;
  }

  get ms(): DurationMs {
    return this.#lagMs;
  }

  start(): void {
    this.#expectedAt = this.#monotonic() + SAMPLE_INTERVAL_MS;
    this.#poller.start(SAMPLE_INTERVAL_MS);
  }

  stop(): void {
    this.#poller.stop();
  }

  #sample(): void {
    const now = this.#monotonic();
    this.#lagMs = Math.max(now - this.#expectedAt, this.#lagMs * LAG_DECAY, 0);
    this.#expectedAt = now + SAMPLE_INTERVAL_MS;
  }
}
