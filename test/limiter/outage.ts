import { GuardedCounterStore } from '../../src/counters/guarded/guarded-counter-store.ts';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import { FailingStore } from '../counters/guarded/failing-store.ts';
import { closeAfterTest } from '../support/runner/closing.ts';

/** A store with a local fallback. `inner` fails while its `failure` is set. */
export function createFallbackStore(fleet = { replicas: 1 }, now = (): number => 7_200_000) {
  const inner = new FailingStore(now);
  const local = { store: new MemoryCounterStore({ now }), now, ...fleet };
  return {
    inner,
    store: closeAfterTest(new GuardedCounterStore({ inner, local, monotonic: () => 0 })),
  };
}
