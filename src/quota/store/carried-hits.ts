/**
 * Adds *carried* hits to the store's counts: those that the quota ledger had counted in this window when it left a
 * counter to the store (ledger/ownership). The store sees a limit that is lower by that many hits. Nothing is copied
 * between the two, so no crash or retry can count the hits twice.
 */
import { createLimit } from '../../core/rules/limit.ts';
import type { MonotonicMs } from '../../core/time.ts';
import { addHits } from '../../counters/count.ts';
import { CounterStoreDecorator } from '../../counters/counter-store-decorator.ts';
import type { ChargeGroup, ChargeListener, CounterStore } from '../../limiter/counter-store.ts';
import type { LeasedShares } from './leased-shares.ts';

export class CarriedHitsStore extends CounterStoreDecorator {
  readonly #shares: LeasedShares;
  readonly #now: () => MonotonicMs;

  constructor(inner: CounterStore, shares: LeasedShares, now: () => MonotonicMs) {
    super(inner);
    this.#shares = shares;
    this.#now = now;
  }

  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    const { roster } = this.#shares;
    if (!roster.hasCarriedHits) {
      this.inner.charge(groups, listener);
      return;
    }
    const charges = groups.flatMap((group) => group.charges).filter(({ limit }) => limit.isLeased);
    // Groups and failures refer to their charges by identity, so the charges cannot be copied.
    const lowered = charges.map((charge) => {
      const { key, limit } = charge;
      const carried = roster.getCarriedHits(key, limit.window.unit, this.#now());
      const hits = Math.min(carried, limit.capacity);
      Object.assign(charge, { limit: createLimit({ ...limit, capacity: limit.capacity - hits }) });
      return { charge, limit, hits };
    });
    const onComplete = (): void => {
      for (const { charge, limit, hits } of lowered) {
        const [before, after] = [addHits(charge.before, hits), addHits(charge.after, hits)];
        Object.assign(charge, { limit, before, after });
      }
      listener.onComplete(groups);
    };
    this.inner.charge(groups, { onComplete });
  }
}
