/** Counters that are not hot must behave as in the inner store. */
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { PrepaidCounterStore } from '../../../src/quota/prepaid/prepaid-counter-store.ts';
import { counterStoreContract, startOnSimulatedClock } from '../../contract/counter-store.ts';

const OPTIONS = { monotonic: () => performance.now(), hitsPerSecond: 1_000_000, keysMax: 10 };

counterStoreContract('prepaid', () =>
  startOnSimulatedClock(
    (now) => new PrepaidCounterStore({ ...OPTIONS, inner: new MemoryCounterStore({ now }) }),
  ),
);
