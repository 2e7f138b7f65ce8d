import { type Charge, ChargePolicy } from '../../../src/limiter/counter-store.ts';

const { STOP_WHEN_OVER, ALL_OR_NOTHING } = ChargePolicy;

export const LIMITS = { p: 6, q: 3, x: 5, y: 2 } as const;
export type Key = keyof typeof LIMITS;
type Counts = Record<Key, number>;

/** A reference model: a single store that charges leased limits with all hits or none. */
export class SingleStoreModel {
  counts: Counts = { p: 0, q: 0, x: 0, y: 0 };

  /**
   * Returns whether the group is rejected. A rejected dependent group applies only its refunds and, under
   * STOP_WHEN_OVER, its unleased charges that exceed a binding limit.
   */
  decide(charges: readonly Charge[], policy: ChargePolicy): boolean {
    const isDependent =
      policy === ALL_OR_NOTHING || (policy === STOP_WHEN_OVER && charges.length > 1);
    const before = { ...this.counts };
    const over = new Set(charges.filter((item) => this.#isOver(item, before, policy)));
    const all = { ...this.counts };
    this.counts = before;
    const binding = [...over].filter((item) => item.isBinding);
    if (!isDependent || binding.length === 0) {
      this.counts = all;
      return over.size > 0;
    }
    for (const item of charges) {
      const isApplied =
        item.isRefund ||
        (policy === STOP_WHEN_OVER && !item.limit.isLeased && binding.includes(item));
      if (isApplied) this.#apply(item);
    }
    return true;
  }

  /** Also applies the charge as if it were alone. */
  #isOver(item: Charge, before: Counts, policy: ChargePolicy): boolean {
    const key = item.key as Key;
    const found = this.counts[key];
    if (item.isRefund) this.#apply(item);
    else if (item.limit.isLeased) {
      if (item.hits === 0 || found + item.hits <= item.limit.capacity) this.#apply(item);
      else return true;
    } else {
      this.#apply(item);
      const base = policy === STOP_WHEN_OVER ? before[key] + item.hits : this.counts[key];
      return base > item.limit.capacity;
    }
    return false;
  }

  #apply({ key, hits, isRefund }: Charge): void {
    const item = key as Key;
    this.counts[item] = Math.max(0, this.counts[item] + (isRefund ? -hits : hits));
  }
}
