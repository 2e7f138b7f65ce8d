/** The lazily loaded entry point that connects the lease code to a LeasedCounterStore. */
import { LeasedCall } from './leased-call.ts';
import type { LeasedCounterStore } from './leased-counter-store.ts';
import { type DeciderOptions, LeasedDecider } from './leased-decider.ts';

/** `options.inner` must be the store that `store` wraps. */
export function attachLeases(store: LeasedCounterStore, options: DeciderOptions): void {
  const decider = new LeasedDecider(options);
  const deps = { inner: decider.store, decider, rollbacks: store.rollbacks };
  store.enableLeases({
    decider,
    call: (groups, listener, firstResult) =>
      new LeasedCall({ ...deps, groups, listener }).run(firstResult),
  });
}
