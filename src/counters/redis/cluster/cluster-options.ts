import type { CircuitBreakerStore } from '../../guarded/circuit-breaker-store.ts';
import type { RedisCounterStore } from '../redis-counter-store.ts';
import type { HostPort, RedisStoreOptions } from '../redis-options.ts';
import { BINS_DEFAULT } from './bins.ts';

/** The maximum number of seed nodes, from which the other nodes are discovered. */
export const SEEDS_MAX = 32;

type NodeOptions = Omit<
  RedisStoreOptions,
  'address' | 'db' | 'getRoute' | 'isClusterNode' | 'outcomes' | 'nodeCalls' | 'pacer'
>;

export interface ClusterOptions extends NodeOptions {
  /** Between 1 and SEEDS_MAX nodes. */
  readonly seeds: readonly HostPort[];
  /**
   * The number of hash tags over which counters are spread. Must be equal on all Weir replicas and never change.
   * Defaults to BINS_DEFAULT.
   */
  readonly bins?: number;
  /**
   * Whether one call may carry all bins of a node (node-calls.ts). If false, each bin gets its own call. Defaults to
   * true.
   */
  readonly allowsNodeCalls?: boolean;
  /** Wraps the store of a newly discovered node in circuit breakers. */
  readonly createBreakerStore: (store: RedisCounterStore, address: string) => CircuitBreakerStore;
}

export type ResolvedClusterOptions = ClusterOptions & {
  readonly bins: number;
  readonly allowsNodeCalls: boolean;
  readonly timeoutMs: number;
  readonly keyPrefix: string;
  readonly startMaxMs: number;
  readonly groupsQueuedMax: number;
  readonly monotonic: () => number;
};

const DEFAULTS = {
  bins: BINS_DEFAULT,
  allowsNodeCalls: true,
  timeoutMs: 10,
  keyPrefix: '',
  startMaxMs: 10_000,
  groupsQueuedMax: 65_536,
  monotonic: () => performance.now(),
};

/**
 * Applies the defaults. Throws a RangeError for an invalid cluster option. Node options are validated when a node is
 * created.
 */
export function resolveClusterOptions(options: ClusterOptions): ResolvedClusterOptions {
  const { seeds, keyFormat } = options;
  if (seeds.length < 1 || seeds.length > SEEDS_MAX) {
    throw new RangeError(`a cluster needs 1 to ${SEEDS_MAX} seed nodes, got ${seeds.length}`);
  }
  // Keys in the envoyproxy/ratelimit format contain the window start and no hash tag, so their slot keeps changing.
  if (keyFormat === 'reference') {
    throw new RangeError('KEY_FORMAT=reference cannot be used with Redis Cluster');
  }
  return { ...DEFAULTS, ...options };
}
