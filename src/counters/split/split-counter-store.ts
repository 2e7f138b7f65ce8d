/**
 * Distributes counters over several stores, such as a second Redis for per-second limits. A batch is sent to its stores
 * concurrently, as one call each, and completes when all have replied. merge-parts.ts handles charges that depend on
 * each other across stores.
 */

import { Unit } from '../../core/rules/unit.ts';
import type { MonotonicMs } from '../../core/time.ts';
import type { ChargeGroup, ChargeListener, CounterStore } from '../../limiter/counter-store.ts';
import { mergeBatch } from './merge-parts.ts';
import { PartGroup, partitionByShard, type ShardSelector } from './part-group.ts';
import { RollbackSender } from './rollback.ts';

export interface SplitOptions {
  readonly name: string;
  /** Must not be empty. */
  readonly stores: readonly CounterStore[];
  /** Returns an index into `stores`, which must be constant for a counter. */
  readonly selectShard: ShardSelector;
  readonly monotonic: () => MonotonicMs;
}

export interface PerSecondSplitOptions {
  readonly main: CounterStore;
  readonly perSecond: CounterStore;
  readonly monotonic: () => MonotonicMs;
}

export class SplitCounterStore implements CounterStore {
  readonly name: string;
  readonly rollbacks = new RollbackSender();
  readonly #options: SplitOptions;
  readonly #listeners: ((isHealthy: boolean) => void)[] = [];
  #wasHealthy = false;

  constructor(options: SplitOptions) {
    this.#options = options;
    this.name = options.name;
    for (const store of options.stores) store.onHealth(() => this.#updateHealth());
    this.#wasHealthy = this.isHealthy;
  }

  /** True only if all stores are healthy, because each has counters that no other has. */
  get isHealthy(): boolean {
    return this.#options.stores.every((store) => store.isHealthy);
  }

  onHealth(listener: (isHealthy: boolean) => void): void {
    this.#listeners.push(listener);
  }

  #updateHealth(): void {
    const { isHealthy } = this;
    if (isHealthy === this.#wasHealthy) return;
    this.#wasHealthy = isHealthy;
    for (const listener of this.#listeners) listener(isHealthy);
  }

  /** Waits for all stores, and rejects with the first store's error if any failed. */
  async start(): Promise<void> {
    const starts = await Promise.allSettled(this.#options.stores.map((store) => store.start()));
    const failed = starts.find(({ status }) => status === 'rejected');
    if (failed?.status === 'rejected') throw failed.reason;
  }

  async close(): Promise<void> {
    await Promise.all(this.#options.stores.map((store) => store.close()));
  }

  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    const { stores, selectShard, monotonic } = this.#options;
    const startedAt = monotonic();
    const byStore: PartGroup[][] = stores.map(() => []);
    const parts = groups.map((group) =>
      partitionByShard(group, selectShard).map(([shard, charges]) => {
        const part = new PartGroup(shard, charges, group);
        byStore[shard]?.push(part);
        return part;
      }),
    );
    let pendingCalls = 1;
    const onComplete = (): void => {
      pendingCalls -= 1;
      if (pendingCalls > 0) return;
      const rollbacks = mergeBatch(groups, parts);
      if (rollbacks.length > 0) {
        this.rollbacks.send(
          rollbacks,
          { startedAt, now: monotonic() },
          ({ shard }) => stores[shard],
        );
      }
      listener.onComplete(groups);
    };
    for (const [shard, storeParts] of byStore.entries()) {
      if (storeParts.length === 0) continue;
      pendingCalls += 1;
      stores[shard]?.charge(storeParts, { onComplete });
    }
    onComplete();
  }
}

/** Per-second limits get their own Redis, because they are most of the load and need no persistence. */
export function createPerSecondSplit({
  main,
  perSecond,
  monotonic,
}: PerSecondSplitOptions): SplitCounterStore {
  return new SplitCounterStore({
    name: main.name,
    stores: [main, perSecond],
    selectShard: selectPerSecondShard,
    monotonic,
  });
}

/** Returns 1 for the per-second Redis, and 0 for the main one. */
export const selectPerSecondShard: ShardSelector = ({ limit }) =>
  limit.window.unit === Unit.SECOND ? 1 : 0;
