/**
 * Simulates replicas that prepay from one store, with drifting clocks and a network that delays, loses and reorders
 * calls. The seed determines the whole run.
 */
import { Unit } from '../../../src/core/rules/unit.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type {
  ChargeGroup,
  ChargeListener,
  CounterStore,
} from '../../../src/limiter/counter-store.ts';
import { PrepaidCounterStore } from '../../../src/quota/prepaid/prepaid-counter-store.ts';
import { group } from '../../contract/charges.ts';
import { Random } from '../ledger/support/random.ts';

/** Aligned to the start of a one-second window. */
const EPOCH = 1_700_000_000_000;

export interface PrepaidFleetOptions {
  readonly seed: number;
  readonly replicas: number;
  readonly limit: number;
  readonly hitsPerSecond: number;
  /** Maximum one-way delay in milliseconds. With 0, calls are synchronous. */
  readonly delayMax: number;
  /** The fraction of calls that fail without being applied. */
  readonly lossRatio: number;
}

interface ScheduledEvent {
  readonly at: number;
  readonly run: () => void;
}

export class Replica {
  readonly store: PrepaidCounterStore;
  review: () => void = () => {};

  constructor(fleet: PrepaidFleet, rate: number, offset: number) {
    this.store = new PrepaidCounterStore({
      inner: new RemoteStore(fleet),
      monotonic: () => fleet.now * rate + offset,
      hitsPerSecond: fleet.options.hitsPerSecond,
      keysMax: 10,
      repeat: (task) => {
        this.review = task;
        return () => {};
      },
    });
  }
}

export class PrepaidFleet {
  readonly options: PrepaidFleetOptions;
  readonly random: Random;
  readonly redis = new MemoryCounterStore({ now: () => EPOCH + this.now });
  readonly replicas: Replica[];
  /** Allowed hits per window, in the store's time. */
  readonly admitted = new Map<number, number>();
  now = 0;
  /** Number of calls that reached the store. */
  calls = 0;
  #events: ScheduledEvent[] = [];
  readonly #allReplicas: Replica[] = [];

  constructor(options: PrepaidFleetOptions) {
    this.options = options;
    this.random = new Random(options.seed);
    this.replicas = Array.from({ length: options.replicas }, () => this.join());
  }

  join(): Replica {
    const { random } = this;
    const rate = 1 + random.pick([-0.009, 0, 0.009]);
    const replica = new Replica(this, rate, random.between(0, 1e6));
    this.#allReplicas.push(replica);
    return replica;
  }

  /** Hits spent in memory by all replicas, including replaced ones. */
  get spentHits(): number {
    return this.#allReplicas.reduce((sum, { store }) => sum + store.counts.spentHits, 0);
  }

  get window(): number {
    return Math.floor(this.now / 1000);
  }

  schedule(delayMs: number, run: () => void): void {
    this.#events.push({ at: this.now + delayMs, run });
  }

  delay(): number {
    return this.random.between(0, this.options.delayMax);
  }

  /** Advances time, delivers due calls, and runs each replica's review once per second. */
  advance(ms: number): void {
    for (const end = this.now + ms; this.now < end;) {
      this.now += 1;
      const due = this.#events.filter(({ at }) => at <= this.now);
      this.#events = this.#events.filter(({ at }) => at > this.now);
      for (const { run } of due) run();
      if (this.now % 1000 === 500) for (const replica of this.replicas) replica.review();
    }
  }

  request(replica: Replica, hits = 1, key = 'hot'): void {
    const { limit } = this.options;
    const chargeGroup = group({ key, hits, limit, unit: Unit.SECOND });
    const onComplete = (): void => {
      const [charge] = chargeGroup.charges;
      if (charge === undefined || chargeGroup.failure !== null || charge.after > limit) return;
      // A charge counts in the window in which the store applied it, or in the current one if it was prepaid.
      const window = this.#chargedIn.get(chargeGroup) ?? this.window;
      this.admitted.set(window, (this.admitted.get(window) ?? 0) + hits);
    };
    replica.store.charge([chargeGroup], { onComplete });
  }

  readonly #chargedIn = new WeakMap<ChargeGroup, number>();

  /** Applies a call at the store. */
  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    this.calls += 1;
    for (const chargeGroup of groups) this.#chargedIn.set(chargeGroup, this.window);
    this.redis.charge(groups, listener);
  }

  /** Returns the counter's value in the store. */
  count(key = 'hot'): number {
    const peek = group({ key, hits: 0, unit: Unit.SECOND });
    this.redis.charge([peek], { onComplete: () => {} });
    return peek.charges[0]?.after ?? Number.NaN;
  }
}

/** The store behind a simulated network. */
class RemoteStore implements CounterStore {
  readonly name = 'far';
  readonly isHealthy = true;
  readonly #fleet: PrepaidFleet;

  constructor(fleet: PrepaidFleet) {
    this.#fleet = fleet;
  }
  async start(): Promise<void> {}
  async close(): Promise<void> {}
  onHealth(): void {}

  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    const fleet = this.#fleet;
    const { delayMax, lossRatio } = fleet.options;
    if (delayMax === 0) {
      fleet.charge(groups, listener);
      return;
    }
    const isLost = fleet.random.isTrue(lossRatio);
    fleet.schedule(fleet.delay(), () => {
      if (isLost)
        for (const chargeGroup of groups) chargeGroup.failure = { code: 'timeout', text: 'lost' };
      else fleet.charge(groups, { onComplete: () => {} });
      fleet.schedule(fleet.delay(), () => listener.onComplete(groups));
    });
  }
}
