/** Replicas with the real limiter, fallback, outbox and inbox. The clock, the network and Redis are simulated. */
import { setImmediate } from 'node:timers/promises';
import { Code } from '../../../src/core/verdict/response.ts';
import { GuardedCounterStore } from '../../../src/counters/guarded/guarded-counter-store.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { Batch } from '../../../src/counters/siblings/batch.ts';
import { Inbox } from '../../../src/counters/siblings/inbox.ts';
import { Outbox } from '../../../src/counters/siblings/outbox.ts';
import { seal } from '../../../src/counters/siblings/seal.ts';
import { createWorld, sendRequest } from '../../limiter/world.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { FailingStore, UNAVAILABLE } from '../guarded/failing-store.ts';

export const START = Date.UTC(2030, 0);

/** Like Redis, this store finds a counter by its whole key, which is all that a replay sends. */
export class SharedStore extends FailingStore {
  override charge(...[groups, listener]: Parameters<FailingStore['charge']>): void {
    for (const { charges } of groups)
      for (const charge of charges) Object.assign(charge, { scope: '', suffix: '' });
    super.charge(groups, listener);
  }
}

export class SimulatedFleet {
  elapsedMs = 0;
  readonly now = () => START + this.elapsedMs;
  /** How old a reading is when it arrives, or how far the Redis clock is behind. */
  redisLagMs = 0;
  readonly redis = new SharedStore(() => this.now() - this.redisLagMs);
  readonly replicas;
  /** Every batch that has left any replica. */
  readonly batches: (Batch & { isFull: boolean })[] = [];
  readonly #timers = new Set<{ at: number; task: () => void }>();

  /** `descriptors` is the YAML list of the domain `d`. */
  constructor(size: number, descriptors: string) {
    const rules = parseTestDescriptors(
      `domain: d\ncosts: upfront\non_store_failure: local\ndescriptors: ${descriptors}`,
    );
    this.replicas = Array.from({ length: size }, () => this.#startReplica(size, rules));
  }

  #startReplica(size: number, rules: ReturnType<typeof parseTestDescriptors>) {
    const { now } = this;
    const memory = new MemoryCounterStore({ now });
    const inbox = new Inbox(memory, now);
    const outbox = new Outbox({
      now,
      countSiblings: () => size - 1,
      schedule: (ms, task) => {
        const timer = { at: this.elapsedMs + ms, task };
        this.#timers.add(timer);
        return () => this.#timers.delete(timer);
      },
      send: (batch, { isFull }) => this.#deliver({ ...batch, isFull }, inbox),
    });
    const siblings = { share: outbox.add.bind(outbox) };
    const local = { store: memory, replicas: 1, mayHaveSiblings: size > 1, siblings, now };
    const guard = new GuardedCounterStore({ inner: this.redis, local, monotonic: now });
    const options = { store: guard, sharedKeyPrefix: '', monotonicNow: now, wallNow: now };
    return { guard, memory, inbox, world: createWorld(rules, options) };
  }

  #deliver(batch: Batch & { isFull: boolean }, sender: Inbox): void {
    this.batches.push(batch);
    const text = JSON.stringify([batch]);
    for (const { inbox } of this.replicas)
      if (inbox !== sender && !inbox.receive(seal(text, inbox.key)))
        throw new Error(`a sibling refused ${text}`);
  }

  advanceTo(elapsedMs: number): void {
    for (;;) {
      const [timer] = [...this.#timers].sort((a, b) => a.at - b.at);
      if (timer === undefined || timer.at > elapsedMs) break;
      this.#timers.delete(timer);
      this.elapsedMs = timer.at;
      timer.task();
    }
    this.elapsedMs = elapsedMs;
  }

  advance(ms: number): void {
    this.advanceTo(this.elapsedMs + ms);
  }

  /** Returns whether the request is allowed. `route` may exceed the number of replicas. */
  send(route: number, request: string): boolean {
    const { world } = this.replicas[route % this.replicas.length]!;
    return sendRequest(world, request).overallCode === Code.OK;
  }

  /** Sends a request to each route in turn, `gapMs` apart, and returns how many were allowed. */
  allowed(request: string, times: number, routes: readonly number[], gapMs = 100): number {
    let allowed = 0;
    for (let sent = 0; sent < times; sent += 1) {
      if (this.send(routes[sent % routes.length]!, request)) allowed += 1;
      this.advance(gapMs);
    }
    return allowed;
  }

  fail(): void {
    this.redis.setFailure(UNAVAILABLE);
  }

  async recover(): Promise<void> {
    this.redis.setFailure(null);
    for (const { guard } of this.replicas) guard.replay.schedule();
    while (this.replicas.some(({ guard }) => guard.replay.entries > 0)) await setImmediate();
  }

  [Symbol.dispose](): void {
    for (const { guard } of this.replicas) guard.replay.stop();
  }
}
