/** Polls every Redis primary for evicted keys and its eviction policy, over the connections that carry the charges. */
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { RedisCounterStore } from '../../counters/redis/redis-counter-store.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import { Poller } from '../../runtime/poller.ts';
import type { RedisBackend } from '../redis-nodes.ts';

/** Redis does not date evictions, so those before the first reading go unnoticed. That reading must come early. */
const TICK_MS: DurationMs = 1000;
const READ_INTERVAL_MS: DurationMs = 5000;
/** Applies if the server denies INFO, which adds an entry to its ACL log. */
const DENIED_INTERVAL_MS: DurationMs = 3_600_000;
/** A proxy that has not been detected may close the connection on INFO, but forwards a script that has a key. */
const SCRIPT = `local stats = redis.pcall('INFO', 'stats')
if type(stats) ~= 'string' then return { -1 } end
local memory = tostring(redis.pcall('INFO', 'memory'))
local policy = memory:find('%smaxmemory:[1-9]') and memory:match('maxmemory_policy:([%w-]+)')
return { tonumber(stats:match('evicted_keys:(%d+)')) or -1, policy or nil }`;
/** These policies evict nothing, or the keys that expire soonest. */
const SAFE_POLICIES = ['noeviction', 'volatile-ttl'];

interface NodeState {
  /** A new connection may reach another server, whose total is unrelated. */
  readonly reconnects: number;
  total: number | null;
  /** Absent if the server has no `maxmemory`. */
  policy?: string | undefined;
  /** Infinity while a reading is in flight. */
  nextReadAt: MonotonicMs;
}

export class EvictionMonitor {
  /** The keys that all servers have evicted while this process watched. */
  evictedKeys = 0;
  readonly #backends: readonly RedisBackend[];
  readonly #key: string;
  readonly #states = new WeakMap<RedisCounterStore, NodeState>();
  readonly #poller = new Poller(() => this.#poll());

  constructor(backends: readonly RedisBackend[], keyPrefix: string) {
    this.#backends = backends;
    this.#key = `${keyPrefix}weir:ping`;
  }

  start(): void {
    this.#poller.start(TICK_MS);
  }

  stop(): void {
    this.#poller.stop();
  }

  /** Returns a policy with which the main Redis can evict long-lived keys before short-lived ones. */
  findUnsafePolicy(): string | undefined {
    return [...(this.#backends[0]?.nodes() ?? [])]
      .map(({ store }) => this.#states.get(store)?.policy)
      .find((policy) => policy !== undefined && !SAFE_POLICIES.includes(policy));
  }

  #poll(): void {
    for (const backend of this.#backends) {
      const isCluster = backend.cluster !== null;
      // A proxy hides its servers.
      if (!isCluster && backend.isSharded()) continue;
      for (const { store } of backend.nodes())
        if (store.isHealthy) void this.#read(store, isCluster ? null : this.#key);
    }
  }

  async #read(store: RedisCounterStore, key: string | null): Promise<void> {
    const { reconnects } = store;
    const known = this.#states.get(store);
    const state: NodeState =
      known?.reconnects === reconnects ? known : { reconnects, total: null, nextReadAt: 0 };
    this.#states.set(store, state);
    if (monotonicNow() < state.nextReadAt) return;
    state.nextReadAt = Infinity;
    // The counter store reports a failing Redis.
    const reply = await store.evaluate(SCRIPT, key, []).catch(() => null);
    const [total = null, policy] = (Array.isArray(reply) ? reply : []) as [number?, string?];
    state.nextReadAt = monotonicNow() + (total === -1 ? DENIED_INTERVAL_MS : READ_INTERVAL_MS);
    if (total === null || !(total >= 0)) return;
    this.evictedKeys += Math.max(0, total - (state.total ?? total));
    state.total = total;
    state.policy = policy;
  }
}
