/** Assembles a store for a six-server cluster in the same way as the service. */
import type { Transition } from '../../../../src/core/breaker/breaker.ts';
import { CircuitBreakerStore } from '../../../../src/counters/guarded/circuit-breaker-store.ts';
import type { GuardedCounterStore } from '../../../../src/counters/guarded/guarded-counter-store.ts';
import type { ClusterOptions } from '../../../../src/counters/redis/cluster/cluster-options.ts';
import { createClusterStore } from '../../../../src/counters/redis/cluster/cluster-store.ts';
import type { RedisClusterStore } from '../../../../src/counters/redis/cluster/redis-cluster-store.ts';
import type { HostPort, RedisEvent } from '../../../../src/counters/redis/redis-options.ts';
import type { CounterStore } from '../../../../src/limiter/counter-store.ts';
import { ensureTimeInWeek } from '../../../contract/charges.ts';
import { until } from '../../../support/child.ts';
import type { ClusterFixture } from '../../../support/redis/cluster-fixture.ts';
import { buildGuard } from '../../guarded/create-guard.ts';
import { BUSY_TIMEOUTS } from '../fixture.ts';

const BREAKER_DEPS = {
  monotonic: () => performance.now(),
  random: () => 0.5,
  wasStalledSince: () => false,
};

export interface StoreFixture extends AsyncDisposable {
  readonly cluster: RedisClusterStore;
  /** The cluster behind its cluster-wide breakers. */
  readonly breakerStore: CircuitBreakerStore;
  readonly guard: GuardedCounterStore;
  readonly events: RedisEvent[];
  /** Breaker transitions, formatted as `node or cluster: class from > to (reason)`. */
  readonly transitions: string[];
}

export async function startStore(
  servers: ClusterFixture | readonly HostPort[],
  options: Partial<ClusterOptions> = {},
): Promise<StoreFixture> {
  await ensureTimeInWeek();
  const events: RedisEvent[] = [];
  const transitions: string[] = [];
  const recordTransition =
    (scope: string) =>
    (name: string, { from, to, reason }: Transition) => {
      transitions.push(`${scope}: ${name} ${from} > ${to} (${reason})`);
      guard.replay.schedule();
    };
  const slow = { slowMs: (options.timeoutMs ?? BUSY_TIMEOUTS.timeoutMs) * 0.8 };
  const breakers = { check: slow, refund: slow, peek: slow };
  const createBreakerStore = (inner: CounterStore, address: string) =>
    new CircuitBreakerStore({
      ...BREAKER_DEPS,
      inner,
      breakers,
      onTransition: recordTransition(address),
    });
  const { cluster, store: breakerStore } = createClusterStore(
    {
      seeds: toSeeds(servers),
      keyFormat: 'exact',
      ...BUSY_TIMEOUTS,
      onEvent: (event) => events.push(event),
      createBreakerStore,
      ...options,
    },
    { ...BREAKER_DEPS, onTransition: recordTransition('cluster') },
  );
  const guard = buildGuard(breakerStore, Date.now, { monotonic: () => performance.now() });
  const fixture = { cluster, breakerStore, guard, events, transitions };
  try {
    await guard.start();
  } catch (error) {
    await guard.close();
    throw error;
  }
  return { ...fixture, [Symbol.asyncDispose]: () => guard.close() };
}

export const CLUSTER_MODES = ['node', 'bin'] as const;
export type ClusterMode = (typeof CLUSTER_MODES)[number];

/** Resolves when every node gets one call per node or per bin, as specified. */
export async function startStoreInMode(
  servers: ClusterFixture,
  mode: ClusterMode,
  options: Partial<ClusterOptions> = {},
): Promise<StoreFixture> {
  const fixture = await startStore(servers, { ...options, allowsNodeCalls: mode === 'node' });
  await until(
    () => fixture.cluster.calls,
    (calls) => calls?.mode === mode,
  );
  return fixture;
}

function toSeeds(servers: ClusterFixture | readonly HostPort[]): readonly HostPort[] {
  if (!('nodes' in servers)) return servers;
  return servers.nodes().map(({ port }) => ({ host: '127.0.0.1', port }));
}
