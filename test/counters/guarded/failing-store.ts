/** A memory store that can simulate a Redis outage. */
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type {
  ChargeGroup,
  ChargeListener,
  CounterStore,
  StoreFailure,
} from '../../../src/limiter/counter-store.ts';

export const UNAVAILABLE: StoreFailure = { code: 'unavailable', text: 'gone' };

export class FailingStore implements CounterStore {
  readonly name = 'failing';
  readonly memory: MemoryCounterStore;
  /** The failure of each call, or null while the store is healthy. */
  failure: StoreFailure | null = null;
  /** Selects the groups that fail. A full Redis still serves reads. */
  failsFor: (group: ChargeGroup) => boolean = () => true;
  calls = 0;
  readonly #listeners: ((isHealthy: boolean) => void)[] = [];

  constructor(now: () => number) {
    this.memory = new MemoryCounterStore({ now });
  }

  get isHealthy(): boolean {
    return this.failure === null;
  }

  /** Sets the failure and notifies the health listeners. */
  setFailure(failure: StoreFailure | null): void {
    this.failure = failure;
    for (const listener of this.#listeners) listener(failure === null);
  }

  onHealth(listener: (isHealthy: boolean) => void): void {
    this.#listeners.push(listener);
  }

  start(): Promise<void> {
    return this.memory.start();
  }

  close(): Promise<void> {
    return this.memory.close();
  }

  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    this.calls += 1;
    const failed = this.failure === null ? [] : groups.filter(this.failsFor);
    for (const group of failed) group.failure = this.failure;
    const served = groups.filter((group) => !failed.includes(group));
    if (served.length === 0) listener.onComplete(groups);
    else this.memory.charge(served, { onComplete: () => listener.onComplete(groups) });
  }
}
