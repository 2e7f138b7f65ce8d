/** Creates a LeasedCounterStore with leases enabled. */
import { LeasedCounterStore } from '../../../src/quota/store/leased-counter-store.ts';
import type { DeciderOptions } from '../../../src/quota/store/leased-decider.ts';
import { attachLeases } from '../../../src/quota/store/leases.ts';

export function createLeasedStore(options: DeciderOptions): LeasedCounterStore {
  const store = new LeasedCounterStore(options.inner);
  attachLeases(store, options);
  return store;
}
