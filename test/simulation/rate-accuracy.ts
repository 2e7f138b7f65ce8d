/**
 * Measures how closely a leased rate follows an ideal global token bucket under skewed demand, with the real holders,
 * grantor and ledger. Messages and commits are delayed, but nothing fails, and no replica queries the leader.
 */
import type { RateQuota } from '../../src/core/rules/leased/quota.ts';
import { toLeasedQuota } from '../../src/core/rules/leased/quota.ts';
import { Unit } from '../../src/core/rules/unit.ts';
import { RateBucket } from '../../src/quota/ledger/rate-bucket.ts';
import { SpendResult } from '../../src/quota/ledger/spend-result.ts';
import { Fleet } from '../quota/ledger/support/fleet.ts';
import { Random } from '../quota/ledger/support/random.ts';
import { violated } from './violation.ts';

interface RateCase {
  /** Hits per second. */
  readonly limit: number;
  /** Each replica's demand in hits per second. The order is reversed halfway through the run. */
  readonly demands: readonly number[];
  /** Random (Poisson) arrivals instead of evenly paced ones. */
  readonly isRandom: boolean;
  readonly seed: number;
}

/** The ratios are allowed hits divided by the hits that one global bucket allows. */
interface RateAccuracy {
  readonly steady: number;
  /** During the RECOVERY_MS after the reversal. */
  readonly shifting: number;
  /** During the RECOVERY_MS after that. */
  readonly recovered: number;
  /** The most hits that any interval allowed beyond the rate. */
  readonly burstUsed: number;
  /** In the steady phase. */
  readonly commandsPerSecond: number;
  readonly requestsPerSecond: number;
}

const RECOVERY_MS = 3000;
const STEADY_MS = 20_000;
const STEP_MS = 4;
/** The same interval as in `src/quota/peers/group/granting.ts`. */
const TICK_MS = 200;
/** The longest round trip, including the commit. */
const ROUND_TRIP_MS_MAX = 20;
const RESOURCE = 'rate';

/** The fraction of the ideal hits that evenly paced demand must get, except during RECOVERY_MS after a shift. */
const ACCURACY_MIN = 0.98;
/** Each replica's fraction of the demand. */
const SKEWS = [
  [0.8, 0.15, 0.05],
  [0.9, 0.1],
  [0.5, 0.25, 0.15, 0.06, 0.04],
] as const;

/** Throws a Violation unless the seed's skewed demand is served accurately, both above and below the limit. */
export function checkRateAccuracy(seed: number): void {
  const random = new Random(seed);
  const limit = random.pick([150, 400, 1000]);
  const skew = random.pick<readonly number[]>(SKEWS);
  for (const percent of [random.between(110, 200), random.between(60, 90)]) {
    const demands = skew.map((fraction) => (fraction * limit * percent) / 100);
    const { steady, recovered } = measureRateAccuracy({ limit, demands, isRandom: false, seed });
    for (const [phase, ratio] of Object.entries({ steady, recovered })) {
      if (ratio >= ACCURACY_MIN) continue;
      const allowed = `${(ratio * 100).toFixed(1)}% of the ideal hits`;
      violated('accuracy', `demand at ${percent}% of ${limit}/s got ${allowed} (${phase})`);
    }
  }
}

export function measureRateAccuracy(rateCase: RateCase): RateAccuracy {
  const run = new RateRun(rateCase);
  run.measure(RECOVERY_MS + run.random.between(0, 1000));
  const steady = run.measure(STEADY_MS);
  run.reverse();
  const shifting = run.measure(RECOVERY_MS).ratio;
  const recovered = run.measure(RECOVERY_MS).ratio;
  return {
    steady: steady.ratio,
    shifting,
    recovered,
    burstUsed: run.burstUsed,
    commandsPerSecond: (steady.commands * 1000) / STEADY_MS,
    requestsPerSecond: (steady.requests * 1000) / STEADY_MS,
  };
}

interface Client {
  readonly name: string;
  perSecond: number;
  nextHitAt: number;
  /** The lease response on its way to the replica. */
  delivery: { readonly at: number; readonly run: () => void } | null;
}

class RateRun {
  readonly random: Random;
  readonly #case: RateCase;
  readonly #fleet: Fleet;
  readonly #clients: readonly Client[];
  readonly #ideal: RateBucket;
  #totals = { allowed: 0, ideal: 0, requests: 0 };
  #level = 0;
  burstUsed = 0;

  constructor(rateCase: RateCase) {
    const { limit, demands, seed } = rateCase;
    this.#case = rateCase;
    this.random = new Random(seed);
    const names = demands.map((_, index) => `replica-${index}`);
    this.#fleet = new Fleet(names[0] as string, ...names.slice(1));
    const quota = toLeasedQuota(limit, Unit.SECOND) as RateQuota;
    this.#fleet.track(RESOURCE, quota, ...names);
    this.#ideal = new RateBucket(1000, { rate: limit, burst: quota.burst }, 0);
    this.#clients = names.map((name) => ({ name, perSecond: 0, nextHitAt: 0, delivery: null }));
    this.#setDemands(demands);
  }

  reverse(): void {
    this.#setDemands(this.#case.demands.toReversed());
  }

  measure(durationMs: number): { ratio: number; commands: number; requests: number } {
    const fleet = this.#fleet;
    const commandsBefore = fleet.outcomes.length;
    this.#totals = { allowed: 0, ideal: 0, requests: 0 };
    for (const end = fleet.now + durationMs; fleet.now < end;) {
      fleet.now += STEP_MS;
      this.#level = Math.max(0, this.#level - (this.#case.limit * STEP_MS) / 1000);
      if (fleet.now % TICK_MS === 0) fleet.tick();
      for (const client of this.#clients) {
        this.#sendHits(client);
        this.#exchange(client);
      }
      this.burstUsed = Math.max(this.burstUsed, this.#level);
    }
    const { allowed, ideal, requests } = this.#totals;
    return { ratio: allowed / ideal, commands: fleet.outcomes.length - commandsBefore, requests };
  }

  #setDemands(demands: readonly number[]): void {
    for (const [index, client] of this.#clients.entries()) {
      client.perSecond = demands[index] as number;
      client.nextHitAt = this.#fleet.now + ((1 - this.random.next()) * 1000) / client.perSecond;
    }
  }

  #sendHits(client: Client): void {
    const fleet = this.#fleet;
    while (client.nextHitAt <= fleet.now) {
      const gaps = this.#case.isRandom ? -Math.log(1 - this.random.next()) : 1;
      client.nextHitAt += (gaps * 1000) / client.perSecond;
      if (this.#ideal.take(1, fleet.now)) this.#totals.ideal += 1;
      if (fleet.spend(client.name, RESOURCE, 1) !== SpendResult.SPENT) continue;
      this.#totals.allowed += 1;
      this.#level += 1;
    }
  }

  #exchange(client: Client): void {
    const fleet = this.#fleet;
    const holder = fleet.holder(client.name);
    if (client.delivery !== null) {
      if (fleet.now < client.delivery.at) return;
      client.delivery.run();
      client.delivery = null;
    }
    if (fleet.now < holder.nextRequestAt) return;
    this.#totals.requests += 1;
    const response = fleet.respond(fleet.request(client.name));
    client.delivery = {
      at: fleet.now + this.random.between(1, ROUND_TRIP_MS_MAX),
      run: () => holder.receive(response, fleet.now, fleet.moment.wall),
    };
  }
}
