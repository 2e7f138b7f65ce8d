/** One primary of a cluster, with its own store and its own circuit breakers for checks, refunds and reads. */
import type { MonotonicMs } from '../../../core/time.ts';
import type { CircuitBreakerStore } from '../../guarded/circuit-breaker-store.ts';
import type { RedisCounterStore } from '../redis-counter-store.ts';
import { formatRedisAddress, type HostPort } from '../redis-options.ts';
import type { NodeCalls } from './node-calls.ts';

/** For this long after a node is discovered, charges wait for it to connect. */
const CONNECT_GRACE_MS = 1000;
/**
 * How long to keep a node after an ASK redirection to it. A node that is importing its first slot is not yet in CLUSTER
 * SLOTS, and would otherwise be closed as unused.
 */
const ASK_RETENTION_MS = 10_000;

export interface ClusterNodeOptions {
  readonly address: HostPort;
  readonly store: RedisCounterStore;
  readonly breakerStore: CircuitBreakerStore;
  readonly nodeCalls: NodeCalls;
  readonly now: MonotonicMs;
}

export class ClusterNode {
  readonly host: HostPort;
  readonly address: string;
  readonly store: RedisCounterStore;
  readonly breakerStore: CircuitBreakerStore;
  readonly nodeCalls: NodeCalls;
  readonly #graceEndsAt: MonotonicMs;
  #wasReady = false;
  #lastAskAt: MonotonicMs = -Infinity;

  constructor({ address, store, breakerStore, nodeCalls, now }: ClusterNodeOptions) {
    this.host = address;
    this.address = formatRedisAddress(address);
    this.store = store;
    this.breakerStore = breakerStore;
    this.nodeCalls = nodeCalls;
    this.#graceEndsAt = now + CONNECT_GRACE_MS;
    store.onHealth(() => {
      this.#wasReady = true;
    });
  }

  /** Starts connecting. The store retries by itself and reports failures as events. */
  start(): void {
    this.breakerStore.start().catch(() => {});
  }

  /** Returns true if the node was just discovered and has not connected yet. */
  isConnecting(now: MonotonicMs): boolean {
    return !this.#wasReady && !this.store.isHealthy && now < this.#graceEndsAt;
  }

  recordAsk(now: MonotonicMs): void {
    this.#lastAskAt = now;
  }

  isRecentAskTarget(now: MonotonicMs): boolean {
    return now - this.#lastAskAt < ASK_RETENTION_MS;
  }
}
