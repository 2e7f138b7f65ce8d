import {
  CircuitBreakerStore,
  type CircuitBreakerStoreOptions,
} from '../../../src/counters/guarded/circuit-breaker-store.ts';
import {
  GuardedCounterStore,
  type GuardedStoreOptions,
} from '../../../src/counters/guarded/guarded-counter-store.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { CounterStore } from '../../../src/limiter/counter-store.ts';
import { closeAfterTest } from '../../support/runner/closing.ts';

type GuardOptions = Partial<GuardedStoreOptions> & { readonly replicas?: number };

/** Guards `inner` with local counters that follow `now`. By default, the monotonic clock stands still. */
export function buildGuard(
  inner: CounterStore,
  now: () => number,
  { replicas = 1, ...options }: GuardOptions = {},
): GuardedCounterStore {
  const local = { store: new MemoryCounterStore({ now }), replicas, now };
  return new GuardedCounterStore({ inner, local, monotonic: () => 0, ...options });
}

/** By default, the breakers follow the real monotonic clock, have no jitter and see no local stalls. */
export function buildBreakerStore(
  inner: CounterStore,
  options: Partial<CircuitBreakerStoreOptions> = {},
): CircuitBreakerStore {
  return new CircuitBreakerStore({
    inner,
    monotonic: () => performance.now(),
    random: () => 0,
    wasStalledSince: () => false,
    onTransition: () => {},
    ...options,
  });
}

/** Like `buildGuard`, but the store closes when the test finishes. */
export const createGuard: typeof buildGuard = (...args) => closeAfterTest(buildGuard(...args));

/** Like `buildBreakerStore`, but the store closes when the test finishes. */
export const createBreakerStore: typeof buildBreakerStore = (...args) =>
  closeAfterTest(buildBreakerStore(...args));
