/** Polls every Redis primary for evicted keys, its eviction policy and its memory use, over the connections that carry the charges. */
import type { RedisMemory } from '../../admin/problems/redis-memory.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { RedisCounterStore } from '../../counters/redis/redis-counter-store.ts';
import { isReplyError } from '../../counters/redis/redis-errors.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import { Poller } from '../../runtime/poller.ts';
import type { RedisBackend } from '../stores/redis-nodes.ts';

/** Redis does not date evictions, so those before the first reading go unnoticed. That reading must come early. */
const TICK_MS: DurationMs = 1000;
const READ_INTERVAL_MS: DurationMs = 5000;
/** Applies if the server denies INFO, which adds an entry to its ACL log. */
const DENIED_INTERVAL_MS: DurationMs = 3_600_000;
/** A proxy that has not been detected may close the connection on INFO, but forwards a script that has a key. */
const SCRIPT = `local stats, memory = redis.pcall('INFO', 'stats'), redis.pcall('INFO', 'memory')
return type(stats) == 'string' and type(memory) == 'string' and stats .. memory or ''`;

const UNKNOWN_MEMORY: RedisMemory = { policy: null, usedRatio: null };

interface NodeState {
  /** A new connection may reach another server, whose total is unrelated. */
  readonly reconnects: number;
  total: number | null;
  /** Null before the first reading. */
  memory: RedisMemory | null;
  /** Infinity while a reading is in flight. */
  nextReadAt: MonotonicMs;
  /** Scripts may not call INFO, as on Redis Cloud and Redis Enterprise. */
  needsDirectInfo: boolean;
  /** Outlives the connection, because an undetected proxy would otherwise close each new one. */
  nextDirectInfoAt: MonotonicMs;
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

  /** Returns the last reading of each of the backend's servers. A proxy hides its servers. */
  listMemory(backend: RedisBackend): RedisMemory[] {
    if (isProxied(backend)) return [UNKNOWN_MEMORY];
    return backend.nodes().flatMap(({ store }) => this.#states.get(store)?.memory ?? []);
  }

  #poll(): void {
    for (const backend of this.#backends) {
      if (isProxied(backend)) continue;
      for (const { store } of backend.nodes())
        if (store.isHealthy) void this.#read(store, backend.cluster === null ? this.#key : null);
    }
  }

  async #read(store: RedisCounterStore, key: string | null): Promise<void> {
    const { reconnects } = store;
    const known = this.#states.get(store);
    const state: NodeState =
      known?.reconnects === reconnects
        ? known
        : {
            memory: null,
            nextDirectInfoAt: 0,
            ...known,
            reconnects,
            total: null,
            nextReadAt: 0,
            needsDirectInfo: false,
          };
    this.#states.set(store, state);
    if (monotonicNow() < state.nextReadAt) return;
    state.nextReadAt = Infinity;
    const info = await readInfo(store, key, state);
    state.nextReadAt = monotonicNow() + READ_INTERVAL_MS;
    // The counter store reports a failing Redis.
    if (info === null) return;
    const fields = new Map(
      [...info.matchAll(/^(\w+):(\S+)/gm)].map(([, name, text]) => [name, text]),
    );
    state.memory = parseMemory(fields);
    const total = Number(fields.get('evicted_keys'));
    if (!(total >= 0)) return;
    this.evictedKeys += Math.max(0, total - (state.total ?? total));
    state.total = total;
  }
}

function isProxied(backend: RedisBackend): boolean {
  return backend.cluster === null && backend.isSharded();
}

/** Returns the sections `stats` and `memory`, '' if the server denies them, or null if it did not reply. */
async function readInfo(
  store: RedisCounterStore,
  key: string | null,
  state: NodeState,
): Promise<string | null> {
  try {
    const text = state.needsDirectInfo ? '' : String(await store.evaluate(SCRIPT, key, []));
    if (text !== '') return text;
  } catch (error) {
    if (!isDenial(error)) return null;
  }
  state.needsDirectInfo = true;
  if (monotonicNow() < state.nextDirectInfoAt) return '';
  state.nextDirectInfoAt = monotonicNow() + DENIED_INTERVAL_MS;
  try {
    const sections = await Promise.all(['stats', 'memory'].map((name) => store.readInfo(name)));
    state.nextDirectInfoAt = 0;
    return sections.join('\n');
  } catch (error) {
    if (isDenial(error) || !isReplyError(error)) return '';
    state.nextDirectInfoAt = 0;
    return null;
  }
}

/** Other error replies, such as BUSY, are temporary. */
function isDenial(error: unknown): boolean {
  return isReplyError(error) && /^(?:NOPERM|ERR) /.test(error.message);
}

function parseMemory(fields: ReadonlyMap<string | undefined, string | undefined>): RedisMemory {
  const maxBytes = Number(fields.get('maxmemory'));
  const usedBytes =
    Number(fields.get('used_memory')) - Number(fields.get('mem_not_counted_for_evict') ?? 0);
  const usedRatio = maxBytes === 0 ? 0 : usedBytes / maxBytes;
  return {
    policy: fields.get('maxmemory_policy') ?? null,
    usedRatio: Number.isNaN(usedRatio) ? null : usedRatio,
  };
}
