/** The real limiter, usage recorder, failure modes, circuit breaker, exchange and handover, wired as in the service. */
import { vi } from 'vitest';
import { Code } from '../../../../src/core/verdict/response.ts';
import { CircuitBreakerStore } from '../../../../src/counters/guarded/circuit-breaker-store.ts';
import { GuardedCounterStore } from '../../../../src/counters/guarded/guarded-counter-store.ts';
import { MemoryCounterStore } from '../../../../src/counters/memory/memory-counter-store.ts';
import { type Delivery, Handover } from '../../../../src/counters/siblings/handover.ts';
import { Inbox } from '../../../../src/counters/siblings/inbox.ts';
import { Outbox } from '../../../../src/counters/siblings/outbox.ts';
import { seal } from '../../../../src/counters/siblings/seal.ts';
import { UsageRecorder } from '../../../../src/limiter/usage/usage-recorder.ts';
import { scheduleOnce } from '../../../../src/runtime/clocks.ts';
import { createWorld, parseDescriptor, splitDescriptors } from '../../../limiter/world.ts';
import type { TestDescriptor } from '../../../support/rules.ts';
import { RedisLink, type SimulatedRedis } from './redis-link.ts';

const USAGE_POLL_MS = 500;
const MESSAGE_MS = 1;
const RECONNECT_MS_MAX = 500;

export interface ReplicaOptions {
  readonly redis: SimulatedRedis;
  readonly rules: readonly TestDescriptor[];
  /** Envoy's timeout. */
  readonly timeoutMs: number;
  readonly randomBelow: (max: number) => number;
}

const now = (): number => Date.now();

export class Replica {
  state: 'starting' | 'ready' | 'draining' | 'stopped' = 'starting';
  /** The replicas that Redis has listed. Null until the first list. */
  siblings: Set<Replica> | null = null;
  readonly link: RedisLink;
  readonly guard: GuardedCounterStore;
  readonly #memory = new MemoryCounterStore({ now });
  readonly #handover = new Handover(now, () =>
    this.#listSiblings().map((sibling) => ({
      key: sibling.#inbox.key,
      post: async (message) => sibling.#takeHandover(message),
    })),
  );
  readonly #inbox: Inbox = new Inbox(this.#memory, now, this.#handover.identity.key);
  readonly #outbox = new Outbox({
    now,
    schedule: scheduleOnce,
    countSiblings: () => this.siblings?.size ?? 0,
    send: (batch) => setTimeout(() => this.#deliver(JSON.stringify([batch])), MESSAGE_MS),
  });
  readonly #recorder: UsageRecorder;
  readonly #usagePoll: NodeJS.Timeout;
  readonly #world: ReturnType<typeof createWorld>;
  readonly #timeoutMs: number;

  constructor({ redis, rules, timeoutMs, randomBelow }: ReplicaOptions) {
    this.#timeoutMs = timeoutMs;
    this.link = new RedisLink({
      redis,
      drawReconnectMs: () => 1 + randomBelow(RECONNECT_MS_MAX),
      countSiblingBatches: () => this.#inbox.batches,
      onStall: (ms) => this.guard.replay.recordStall(ms),
    });
    this.guard = this.#createGuard(() => randomBelow(1000) / 1000);
    const { replay } = this.guard;
    const usageRecorder = new UsageRecorder({
      store: this.guard,
      keyPrefix: '',
      wallNow: now,
      wasStalledSince: () => false,
      isRecovering: () => replay.trackRecovery(),
    });
    this.#recorder = usageRecorder;
    this.#usagePoll = setInterval(() => usageRecorder.poll(), USAGE_POLL_MS);
    const journal = { handOver: async () => true, takeOver: () => false };
    this.#handover.owner = { replay, journal, isDraining: () => this.state === 'draining' };
    const clocks = { monotonicNow: now, wallNow: now };
    const options = { store: this.guard, sharedKeyPrefix: '', usageRecorder, ...clocks };
    this.#world = createWorld(rules, options);
  }

  #createGuard(random: () => number): GuardedCounterStore {
    const breaker = { slowMs: Infinity };
    const inner = new CircuitBreakerStore({
      inner: this.link,
      monotonic: now,
      random,
      wasStalledSince: () => false,
      breakers: { check: breaker, refund: breaker, peek: breaker },
      onTransition: (_, { to }) => {
        if (to === 'ramping' || to === 'closed') this.guard.replay.schedule();
      },
    });
    const mayHaveSiblings = (): boolean => this.siblings?.size !== 0;
    const local = {
      store: this.#memory,
      replicas: 1,
      get mayHaveSiblings() {
        return mayHaveSiblings();
      },
      siblings: { share: this.#outbox.add.bind(this.#outbox) },
      now,
    };
    return new GuardedCounterStore({ inner, local, monotonic: now });
  }

  /** Whether Redis has everything that this replica has allowed. */
  get isFlushed(): boolean {
    return this.guard.replay.entries === 0 && !this.#recorder.hasPendingRefunds && this.link.isIdle;
  }

  /** Whether a handover would find a receiver. */
  get hasSibling(): boolean {
    return this.#listSiblings().some(
      ({ state, siblings }) =>
        ['starting', 'ready'].includes(state) && siblings?.has(this) === true,
    );
  }

  /** Takes the other replicas from a heartbeat's reply. */
  updateSiblings(listed: readonly Replica[]): void {
    this.siblings = new Set(listed);
    for (const sibling of listed) this.#handover.trust(sibling.#inbox.key);
  }

  send(request: string, onResponse: (isAllowed: boolean) => void): void {
    const descriptors = splitDescriptors(request).map(parseDescriptor);
    const onError = (error: unknown): never => {
      throw new Error(`${request} failed`, { cause: error });
    };
    this.#world.limiter.decide(
      { domain: 'd', descriptors, hitsAddend: 0 },
      {
        deadlineMs: now() + this.#timeoutMs,
        requestId: '',
        decided: ({ overallCode }) => onResponse(overallCode === Code.OK),
        failed: onError,
        crashed: onError,
      },
    );
  }

  /** Runs one round of the handover, during which no time passes. */
  async handOver(): Promise<void> {
    const round = new AbortController();
    const done = this.#handover.run(round.signal);
    await vi.advanceTimersByTimeAsync(0);
    round.abort();
    await done;
  }

  stop(): void {
    this.state = 'stopped';
    clearInterval(this.#usagePoll);
    this.#outbox.close();
    void this.guard.close();
  }

  #listSiblings(): Replica[] {
    return [...(this.siblings ?? [])];
  }

  #deliver(text: string): void {
    for (const sibling of this.#listSiblings())
      if (sibling.state !== 'stopped' && !sibling.#inbox.receive(seal(text, sibling.#inbox.key)))
        throw new Error(`a sibling refused ${text}`);
  }

  #takeHandover(message: Buffer): Delivery {
    const reply = this.state === 'stopped' ? 'declined' : this.#handover.receive(message);
    return reply === 'refused' ? 'unknown' : reply;
  }
}
