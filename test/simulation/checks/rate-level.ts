/**
 * Checks Q2 for a rate quota with a leaky bucket whose level must not exceed the burst. When the burst is lowered,
 * earlier intervals keep their bucket and later ones get a new one.
 */
import type { RateQuota } from '../../../src/core/rules/leased/quota.ts';
import { getQuotaUnitMs } from '../../../src/core/rules/leased/quota.ts';
import type { RateShareSize } from '../../../src/quota/ledger/rate-bucket.ts';
import { SLEW_MAX } from '../scenario.ts';
import { violated } from '../violation.ts';

/** Token buckets round time to milliseconds, and a share can change within one. */
const ROUNDING_HITS = 1;
const ROUNDING_MS = 2;

/** The intervals that began while at least `burst` was granted. */
interface Era {
  burst: number;
  level: number;
}

/** Far more decreases than a run has between two increases. Further ones are not checked. */
const ERAS_MAX = 64;

export class RateLevel {
  readonly #resource: string;
  /** The larger of the limit and the granted rate. */
  rate = 0;
  #unitMs = 1000;
  #at = 0;
  /** The oldest has the highest burst and the highest level. */
  readonly #eras: Era[] = [{ burst: 0, level: 0 }];

  constructor(resource: string) {
    this.#resource = resource;
  }

  /** The larger of the configured and the granted burst. */
  get burst(): number {
    return this.#eras.at(-1)!.burst;
  }

  allow(now: number, quota: RateQuota, held: RateShareSize): void {
    this.#leak(now);
    this.#unitMs = getQuotaUnitMs(quota);
    this.rate = Math.max(quota.limit, held.rate);
    const burst = Math.max(quota.burst, held.burst);
    const eras = this.#eras;
    if (burst < this.burst && eras.length < ERAS_MAX) eras.push({ burst, level: 0 });
    // Eras with a lower burst merge into the oldest of them.
    while (eras.length > 1 && eras.at(-2)!.burst <= burst) eras.pop();
    const last = eras.at(-1)!;
    last.burst = Math.max(last.burst, burst);
  }

  add(now: number, hits: number): void {
    this.#leak(now);
    const rounding = ROUNDING_HITS + (this.rate * ROUNDING_MS) / this.#unitMs;
    for (const era of this.#eras) {
      era.level += hits;
      const maximum = era.burst + rounding;
      if (era.level <= maximum) continue;
      const level = era.level.toFixed(1);
      violated('Q2', `burst of ${level} on ${this.#resource} exceeds ${maximum.toFixed(1)}`);
    }
  }

  #leak(now: number): void {
    // A fast clock earns proportionally more.
    const leaked = ((now - this.#at) * this.rate * (1 + SLEW_MAX)) / this.#unitMs;
    for (const era of this.#eras) era.level = Math.max(0, era.level - leaked);
    this.#at = now;
  }
}
