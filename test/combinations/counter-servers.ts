/** The Redis servers of a round: one server, or a cluster that gets one call per node or per bin. */
import { vi } from 'vitest';
import { Bins } from '../../src/counters/redis/cluster/bins.ts';
import { startFakeClockCluster, startFakeClockRedis } from '../support/redis/fake-clock-redis.ts';

export const TOPOLOGIES = ['single', 'cluster-by-node', 'cluster-by-bin'] as const;
export type Topology = (typeof TOPOLOGIES)[number];

export interface CounterServers {
  /** The settings that point a replica to the servers. */
  readonly env: Readonly<Record<string, string>>;
  moveTo(time: number): void;
}

export async function startCounterServers(
  { topology, faketime }: { readonly topology: Topology; readonly faketime: string },
  now: number,
  resources: AsyncDisposableStack,
): Promise<CounterServers> {
  if (topology === 'single') {
    const redis = resources.use(await startFakeClockRedis(faketime, now));
    const env = { REDIS_URL: `127.0.0.1:${redis.server.port}` };
    return { env, moveTo: (time) => redis.moveTo(time) };
  }
  const cluster = resources.use(await startFakeClockCluster(faketime, now));
  resources.defer(assignBinsByDomain());
  const env = {
    REDIS_TYPE: 'CLUSTER',
    REDIS_URL: cluster.server
      .nodes()
      .map(({ address }) => address)
      .join(),
    REDIS_CLUSTER_CALL_PER_NODE: String(topology === 'cluster-by-node'),
  };
  return { env, moveTo: (time) => cluster.moveTo(time) };
}

/**
 * Across bins, a cluster charges dependent counters separately and refunds them after the response, which the oracle
 * does not model (test/limiter/oracle.property.test.ts covers it). So each domain gets one bin here, and the concurrent scenarios
 * of different domains share node calls. Returns a function that undoes this change.
 */
function assignBinsByDomain(): () => void {
  const spy = vi.spyOn(Bins.prototype, 'hashKey');
  spy.mockImplementation(({ key }) => Number(/domain(\d+)/.exec(key)?.[1] ?? 0));
  return () => spy.mockRestore();
}
