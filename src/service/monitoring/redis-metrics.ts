/** Metrics per Redis deployment and node. Nodes beyond NODES_MAX are aggregated as `other`. */
import { COMMAND_CLASSES, type CommandClass } from '../../counters/guarded/command-class.ts';
import type { PoolCounts } from '../../counters/redis/connection/pool-counts.ts';
import { REDIS_ERROR_ROWS } from '../../counters/redis/redis-error-rows.ts';
import type { SplitCounterStore } from '../../counters/split/split-counter-store.ts';
import type { LabeledValue } from '../../telemetry/metric-registry.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';
import type { RedisBackend, RedisNode } from '../stores/redis-nodes.ts';

/** The `node` label of a cluster-wide breaker. */
export const CLUSTER_NODE_LABEL = 'cluster';

const NODES_MAX = 64;
const OTHER_NODES_LABEL = 'other';

/**
 * These error series are exported as 0 until the error occurs. They cover every class in
 * docs/reference/redis-errors.md, but only the two commands that fail most often.
 */
const ZERO_FILLED_ERRORS = REDIS_ERROR_ROWS.flatMap(({ name }) =>
  ['charge', 'connect'].map((command) => ({ class: name, command })),
);
/**
 * The maximum number of zero-valued error series per Redis deployment, enough for five nodes. A metric is capped at
 * 1,000 series, so this leaves room for errors that did occur.
 */
const ZERO_FILLED_MAX = 460;

export function registerRedisMetrics(
  telemetry: Telemetry,
  backends: readonly RedisBackend[],
  split: SplitCounterStore | null,
): void {
  for (const { name, pool } of backends) {
    registerPoolStats(telemetry, name === 'main' ? 'redis_pool' : 'redis_per_second_pool', pool);
  }
  const sums = {
    weir_redis_calls_total: ({ store }: RedisNode) => store.calls,
    weir_redis_charges_total: ({ store }: RedisNode) => store.charges,
    weir_redis_timeouts_total: ({ store }: RedisNode) => store.timeouts,
    weir_redis_late_calls_total: ({ store }: RedisNode) => store.lateCalls,
    weir_redis_overloads_total: ({ store }: RedisNode) => store.overloads,
    weir_redis_reconnects_total: ({ store }: RedisNode) => store.reconnects,
    weir_redis_queued_requests: ({ store }: RedisNode) => store.groupsQueued,
  } as const;
  for (const [name, read] of Object.entries(sums)) {
    telemetry.register(name as keyof typeof sums, () => listNodeSamples(backends, read, sum));
  }
  telemetry.register('weir_redis_clock_ahead_seconds', () =>
    listNodeSamples(backends, ({ store }) => store.clockOffset.ms / 1000, maxByMagnitude),
  );
  telemetry.registerHistogram('weir_redis_call_duration_seconds', () =>
    backends.map(({ name, callTimes }) => ({ labels: { redis: name }, times: callTimes })),
  );
  telemetry.register('weir_breaker_closed', () =>
    listBreakerSamples(backends, createBreakerClosedReader, Math.min),
  );
  telemetry.register('weir_breaker_openings_total', () =>
    listBreakerSamples(backends, createBreakerOpeningsReader, sum),
  );
  telemetry.register('weir_redis_redirections_total', () =>
    backends.flatMap(({ name, cluster }) =>
      Object.entries(cluster?.redirections ?? {}).map(([kind, value]) => ({
        labels: { redis: name, kind },
        value,
      })),
    ),
  );
  telemetry.register('weir_redis_lost_hits_total', () =>
    backends.map(({ name, lost }) => ({ labels: { redis: name }, value: lost.lostHits })),
  );
  telemetry.register('weir_redis_forgotten_total', () =>
    backends.map(({ name, lost }) => ({ labels: { redis: name }, value: lost.historyLosses })),
  );
  const rollbacks = [split?.rollbacks, ...backends.map((backend) => backend.rollbacks)];
  telemetry.register('weir_give_back_hits_total', () =>
    ['made', 'lost'].map((outcome) => ({
      labels: { outcome },
      value: rollbacks
        .map((counts) => (outcome === 'made' ? counts?.refundedHits : counts?.lostHits) ?? 0)
        .reduce(sum, 0),
    })),
  );
  telemetry.register('weir_redis_errors_total', () => backends.flatMap(listErrorSamples));
}

/** The zero-valued series let Prometheus see the first error as an increase. */
function listErrorSamples(backend: RedisBackend) {
  const { name: redis, errors } = backend;
  const recorded = [...errors.entries()].map(({ labels, value }) => ({
    labels: { redis, ...labels },
    value,
  }));
  const known = new Set(recorded.map(({ labels }) => buildErrorKey(labels)));
  const zeroFilled = backend
    .nodes()
    .flatMap(({ address: node }) =>
      ZERO_FILLED_ERRORS.map((labels) => ({ labels: { redis, node, ...labels }, value: 0 })),
    )
    .filter(({ labels }) => !known.has(buildErrorKey(labels)));
  return [...recorded, ...zeroFilled.slice(0, ZERO_FILLED_MAX)];
}

function buildErrorKey(labels: { readonly node: string; readonly class: string; command: string }) {
  return [labels.node, labels.class, labels.command].join(' ');
}

type BreakerReaderFactory = (
  name: CommandClass,
) => (node: Pick<RedisNode, 'breakerStore'>) => number;

function listBreakerSamples(
  backends: readonly RedisBackend[],
  createReader: BreakerReaderFactory,
  combine: typeof sum,
) {
  return COMMAND_CLASSES.flatMap((name) =>
    [
      ...listNodeSamples(backends, createReader(name), combine),
      ...listClusterSamples(backends, createReader(name)),
    ].map(({ labels, value }) => ({ labels: { ...labels, class: name }, value })),
  );
}

function createBreakerOpeningsReader(
  name: CommandClass,
): (node: Pick<RedisNode, 'breakerStore'>) => number {
  return ({ breakerStore }) => breakerStore.openCounts[name];
}

/** Uses the connection pool stat names of envoyproxy/ratelimit. */
function registerPoolStats(telemetry: Telemetry, name: string, pool: PoolCounts): void {
  const counters = {
    cx_total: () => pool.connected,
    cx_local_close: () => pool.closed,
    cx_local_close_error: () => pool.lost,
    cx_connect_error: () => pool.failedAttempts,
    cmd_total: () => pool.calls,
    cmd_success: () => pool.replies,
    cmd_error: () => pool.failures,
    cmd_io_timeout: () => pool.timedOut,
    cmd_deadline_exceeded: () => pool.shortDeadlineTimeouts,
    cmd_rejected: () => pool.overloaded,
  };
  const gauges = {
    cx_active: () => pool.connected - pool.closed,
    cmd_inflight: () => pool.calls - pool.replies - pool.failures,
  };
  for (const [stat, read] of Object.entries(counters)) {
    telemetry.registerComponentStat(`ratelimit.${name}.${stat}`, 'counter', read);
  }
  for (const [stat, read] of Object.entries(gauges)) {
    telemetry.registerComponentStat(`ratelimit.${name}.${stat}`, 'gauge', read);
  }
  pool.observeLatency = telemetry.createPoolTimer(name, 'cmd_time');
  pool.observeConnectTime = telemetry.createPoolTimer(name, 'cx_connect_time');
}

/** Returns one sample per node. Nodes beyond NODES_MAX are merged with `combine`. */
function listNodeSamples(
  backends: readonly RedisBackend[],
  read: (node: RedisNode) => number,
  combine: (a: number, b: number) => number,
): LabeledValue<'redis' | 'node'>[] {
  return backends.flatMap((backend) => {
    const values = new Map<string, number>();
    for (const [index, node] of backend.nodes().entries()) {
      const label = index < NODES_MAX ? node.address : OTHER_NODES_LABEL;
      const known = values.get(label);
      values.set(label, known === undefined ? read(node) : combine(known, read(node)));
    }
    return [...values].map(([node, value]) => ({ labels: { redis: backend.name, node }, value }));
  });
}

function listClusterSamples(
  backends: readonly RedisBackend[],
  read: (node: Pick<RedisNode, 'breakerStore'>) => number,
): LabeledValue<'redis' | 'node'>[] {
  return backends.flatMap(({ name, clusterBreaker }) =>
    clusterBreaker === null
      ? []
      : [
          {
            labels: { redis: name, node: CLUSTER_NODE_LABEL },
            value: read({ breakerStore: clusterBreaker }),
          },
        ],
  );
}

function sum(a: number, b: number): number {
  return a + b;
}

function maxByMagnitude(a: number, b: number): number {
  return Math.abs(a) > Math.abs(b) ? a : b;
}

function createBreakerClosedReader(
  name: CommandClass,
): (node: Pick<RedisNode, 'breakerStore'>) => number {
  return ({ breakerStore }) => (breakerStore.getBreakerState(name).kind === 'closed' ? 1 : 0);
}
