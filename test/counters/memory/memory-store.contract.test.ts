import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { counterStoreContract, startOnSimulatedClock } from '../../contract/counter-store.ts';

counterStoreContract('memory', () =>
  startOnSimulatedClock((now) => new MemoryCounterStore({ now })),
);
