/** A store that runs one task at a time, and stops at each Redis call until the scheduler delivers it. */
import { listRecords, parseRecordName } from '../../../../src/customers/store/record-bucket.ts';
import type { RedisCustomerStore } from '../../../../src/customers/store/redis-customer-store.ts';
import { createStore, type Table } from '../fixture.ts';
import type { FaultyRedis } from './faulty-redis.ts';
import { Violation } from './oracle.ts';

export type Delivery = 'delivered' | 'request lost' | 'reply lost';

export class SimulatedReplica {
  readonly store: RedisCustomerStore;
  /** A frozen replica is not scheduled before this step. */
  frozenUntil = 0;
  #deliver: ((delivery: Delivery) => void) | null = null;
  #onPause = (): void => {};
  #violation: Violation | null = null;

  constructor(redis: FaultyRedis, wallNow: () => number) {
    const call = async (command: string, args: readonly (string | number)[]): Promise<unknown> => {
      const delivery = await new Promise<Delivery>((resolve) => {
        this.#deliver = resolve;
        this.#onPause();
      });
      const reply =
        delivery === 'request lost'
          ? null
          : await redis.call(command, args).catch((error) => this.#fail(error));
      if (delivery !== 'delivered') throw new Error('the connection has ended');
      return reply;
    };
    this.store = createStore({ call }, { wallNow });
  }

  get isBusy(): boolean {
    return this.#deliver !== null;
  }

  get table(): Table {
    const records = this.store.replicator.copy.records.buckets
      .filter(({ count }) => count > 0)
      .flatMap(listRecords);
    return Object.fromEntries(
      records.map(({ name, text }) => [parseRecordName(name).descriptor, text]),
    );
  }

  start(task: (store: RedisCustomerStore) => Promise<unknown>): Promise<void> {
    return this.#runUntilPause(() => {
      void task(this.store)
        .catch((error: unknown) => {
          if (error instanceof Violation) this.#violation = error;
        })
        .then(() => this.#onPause());
    });
  }

  step(delivery: Delivery): Promise<void> {
    const deliver = this.#deliver;
    this.#deliver = null;
    return this.#runUntilPause(() => deliver?.(delivery));
  }

  async finish(): Promise<void> {
    while (this.isBusy) await this.step('delivered');
  }

  async #runUntilPause(resume: () => void): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#onPause = resolve;
      resume();
    });
    if (this.#violation !== null) throw this.#violation;
  }

  /** The store would turn the error into a failed call, so the scheduler must learn of it separately. */
  #fail(error: Error): never {
    this.#violation = error;
    throw error;
  }
}
