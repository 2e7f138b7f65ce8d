import type { ChargeGroup, ChargeListener, CounterStore } from '../limiter/counter-store.ts';

/** The base of stores that wrap another. It delegates everything except `charge`. */
export abstract class CounterStoreDecorator implements CounterStore {
  protected readonly inner: CounterStore;

  constructor(inner: CounterStore) {
    this.inner = inner;
  }

  abstract charge(groups: readonly ChargeGroup[], listener: ChargeListener): void;

  get name(): string {
    return this.inner.name;
  }

  get isHealthy(): boolean {
    return this.inner.isHealthy;
  }

  onHealth(listener: (isHealthy: boolean) => void): void {
    this.inner.onHealth(listener);
  }

  start(): Promise<void> {
    return this.inner.start();
  }

  close(): Promise<void> {
    return this.inner.close();
  }
}
