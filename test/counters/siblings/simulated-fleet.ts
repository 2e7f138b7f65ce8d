/** Replicas with the real limiter, fallback, outbox, inbox and handover. The clock, the network and Redis are simulated. */
import { setImmediate } from 'node:timers/promises';
import { Code } from '../../../src/core/verdict/response.ts';
import { GuardedCounterStore } from '../../../src/counters/guarded/guarded-counter-store.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { Batch } from '../../../src/counters/siblings/batch.ts';
import { type Delivery, Handover, type Receiver } from '../../../src/counters/siblings/handover.ts';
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
  /** The replicas that have stopped, by index. They get no requests and take no handover. */
  readonly stopped = new Set<number>();
  /** Carries a handover message to the replica `to`. Replace it to inject faults. */
  carry = async (to: number, message: Buffer): Promise<Delivery> => {
    const reply = this.replicas[to]!.handover.receive(message);
    return reply === 'refused' ? 'unknown' : reply;
  };
  readonly #timers = new Set<{ at: number; task: () => void }>();

  /** `descriptors` is the YAML list of the domain `d`. */
  constructor(size: number, descriptors: string) {
    const rules = parseTestDescriptors(
      `domain: d\ncosts: upfront\non_store_failure: local\ndescriptors: ${descriptors}`,
    );
    this.replicas = Array.from({ length: size }, (_, index) =>
      this.#startReplica(index, size, rules),
    );
    for (const { handover } of this.replicas)
      for (const { inbox } of this.replicas) handover.trust(inbox.key);
  }

  #startReplica(index: number, size: number, rules: ReturnType<typeof parseTestDescriptors>) {
    const { now } = this;
    const memory = new MemoryCounterStore({ now });
    const handover = new Handover(now, () => this.#listReceivers(index));
    const inbox = new Inbox(memory, now, handover.identity.key);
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
    const journal = { handOver: async () => true, takeOver: () => false };
    handover.owner = { replay: guard.replay, journal, isDraining: () => this.stopped.has(index) };
    return { guard, memory, inbox, handover, world: createWorld(rules, options) };
  }

  #listReceivers(sender: number): Receiver[] {
    return this.replicas
      .map(
        ({ inbox: { key } }, index): Receiver => ({
          key,
          post: (message) => this.carry(index, message),
        }),
      )
      .filter((_, index) => index !== sender);
  }

  get #running() {
    return this.replicas.filter((_, index) => !this.stopped.has(index));
  }

  /**
   * Stops a replica whose wait for Redis has ended, and resolves to the number of ledger entries that it takes with it.
   * If some can be neither handed over nor replayed, the stop lasts until the signal aborts.
   */
  async stop(index: number, signal = AbortSignal.timeout(1000)): Promise<number> {
    const { guard, handover } = this.replicas[index]!;
    this.stopped.add(index);
    await handover.run(signal);
    guard.replay.stop();
    return guard.replay.entries;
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

  /** Returns whether the request is allowed. `route` may exceed the number of running replicas. */
  send(route: number, request: string): boolean {
    const running = this.#running;
    const { world } = running[route % running.length]!;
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
    for (const { guard } of this.#running) guard.replay.schedule();
    while (this.#running.some(({ guard }) => guard.replay.entries > 0)) await setImmediate();
  }

  [Symbol.dispose](): void {
    for (const { guard } of this.replicas) guard.replay.stop();
  }
}
