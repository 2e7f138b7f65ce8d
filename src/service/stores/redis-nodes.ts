/** Types that describe the Redis servers in use. redis-store.ts creates the objects, and the metrics read them. */
import type { CircuitBreakerStore } from '../../counters/guarded/circuit-breaker-store.ts';
import type { LossCounts } from '../../counters/redis/acknowledged-calls.ts';
import type { RedisClusterStore } from '../../counters/redis/cluster/redis-cluster-store.ts';
import type { PoolCounts } from '../../counters/redis/connection/pool-counts.ts';
import type { ErrorCounts } from '../../counters/redis/error-counts.ts';
import type { RedisCounterStore } from '../../counters/redis/redis-counter-store.ts';
import type { RollbackSender } from '../../counters/split/rollback.ts';
import type { Charge, CounterStore } from '../../limiter/counter-store.ts';
import type { DurationHistogram } from '../../telemetry/duration-histogram.ts';

/** One Redis endpoint. `breakerStore` wraps `store` in three circuit breakers: for checks, refunds and reads. */
export interface RedisNode {
  readonly address: string;
  readonly store: RedisCounterStore;
  readonly breakerStore: CircuitBreakerStore;
}

/** One Redis deployment: the main one, or the one for per-second limits. */
export interface RedisBackend {
  readonly name: 'main' | 'per_second';
  readonly store: CounterStore;
  readonly errors: ErrorCounts;
  /** Script call latency across all its servers. */
  readonly callTimes: DurationHistogram;
  readonly pool: PoolCounts;
  /** Writes that its servers acknowledged and then lost. */
  readonly lost: LossCounts;
  /** Null unless this is a Redis Cluster. */
  readonly cluster: RedisClusterStore | null;
  /** A request's counters can be on several servers. If one server rejects it, this refunds the hits on the others. */
  readonly rollbacks: RollbackSender;
  /** The cluster-wide circuit breakers, or null outside a cluster. */
  readonly clusterBreaker: CircuitBreakerStore | null;
  /** A proxy may be detected only after the first calls. */
  isSharded(): boolean;
  /** Counters with equal results are charged atomically. */
  findShard(charge: Charge): number | string;
  /** Returns the currently known nodes. */
  nodes(): readonly RedisNode[];
}
