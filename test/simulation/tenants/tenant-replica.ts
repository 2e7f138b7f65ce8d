/** One replica of a TenantFleet. It connects the leased store to a holder, as `Lessee` does with real timers. */
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { CounterStore } from '../../../src/limiter/counter-store.ts';
import { Holder, type ResponseOutcome } from '../../../src/quota/ledger/holder.ts';
import type { Moment } from '../../../src/quota/ledger/lease-clock.ts';
import type { GrantedLease, LeaseRejection } from '../../../src/quota/ledger/message.ts';
import type { QuotaOptions } from '../../../src/quota/ledger/options.ts';
import type { Lessee, SpendQuery } from '../../../src/quota/peers/group/lessee.ts';
import { spendAtLeader } from '../../../src/quota/peers/group/spend-at-leader.ts';
import type { LeasedCounterStore } from '../../../src/quota/store/leased-counter-store.ts';
import { createLeasedStore } from '../../quota/store/create-leased-store.ts';

/** Longer than the simulated commits. A waiting request notices its timeout at the next lease response. */
const DECIDE_MS = 1000;

interface Surroundings {
  readonly moment: Moment;
  readonly redis: CounterStore;
  readonly leader: TenantReplica;
  readonly replicas: readonly TenantReplica[];
}

export class TenantReplica {
  readonly name: string;
  readonly options: QuotaOptions;
  readonly holder: Holder;
  readonly store: LeasedCounterStore;
  readonly #fleet: Surroundings;
  readonly #lessee: Lessee;
  readonly #listeners: ((outcome: ResponseOutcome) => void)[] = [];
  readonly #waiters: ((hasResponse: boolean) => void)[] = [];

  constructor(fleet: Surroundings, name: string, options: QuotaOptions) {
    this.#fleet = fleet;
    this.name = name;
    this.options = options;
    this.holder = new Holder(options, name, 1);
    const clocks = {
      monotonic: () => fleet.moment.at,
      wall: () => fleet.moment.wall,
      random: () => 0,
    };
    // A lessee's other methods only call its holder.
    this.#lessee = Object.assign(this.holder, {
      onResponse: (listener: (outcome: ResponseOutcome) => void) => this.#listeners.push(listener),
      waitForResponse: (ms: number) =>
        ms > 0 && new Promise((resolve) => this.#waiters.push(resolve)),
      decide: (query: SpendQuery, ms: number) =>
        spendAtLeader(
          { lessee: fleet.leader.#lessee, clocks, sessions: fleet.replicas.length },
          query,
          ms,
        ),
    }) as unknown as Lessee;
    // Stopping a replica must not clear the shared counters.
    const inner = {
      charge: fleet.redis.charge.bind(fleet.redis),
      close: () => Promise.resolve(),
    } as CounterStore;
    this.store = createLeasedStore({
      inner,
      shares: this.#lessee,
      moment: () => fleet.moment,
      monotonic: clocks.monotonic,
      decideMs: DECIDE_MS,
      local: { store: new MemoryCounterStore({ now: clocks.wall }), replicas: 3, now: clocks.wall },
    });
  }

  receive(response: GrantedLease | LeaseRejection): void {
    const { at, wall } = this.#fleet.moment;
    const outcome = this.holder.receive(response, at, wall);
    this.holder.isOnLeader = this.#fleet.leader === this;
    if (outcome === 'stale') return;
    for (const listener of this.#listeners) listener(outcome);
    for (const resolve of this.#waiters.splice(0)) resolve(true);
  }
}
