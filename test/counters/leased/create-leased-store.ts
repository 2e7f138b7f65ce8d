/** Creates a LeasedCounterStore with leases enabled. */
import { LeasedCounterStore } from '../../../src/counters/leased/leased-counter-store.ts';
import type { DeciderOptions } from '../../../src/counters/leased/leased-decider.ts';
import { attachLeases } from '../../../src/counters/leased/leases.ts';

export function createLeasedStore(options: DeciderOptions): LeasedCounterStore {
  const store = new LeasedCounterStore(options.inner);
  attachLeases(store, options);
  return store;
}
