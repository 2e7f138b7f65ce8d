/** Redis clients and clusters that end with the test. */
import { Redis } from 'ioredis';
import { onTestFinished } from 'vitest';
import { startClusterFixture } from './cluster-fixture.ts';

export function connectRedis(port: number): Redis {
  const redis = new Redis(port, '127.0.0.1');
  onTestFinished(() => redis.disconnect());
  return redis;
}

/** `env` has the settings with which a replica uses the cluster. */
export async function startOwnCluster() {
  const cluster = await startClusterFixture({ hasReplicas: false });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const addresses = cluster.nodes().map(({ address }) => address);
  const env = { REDIS_TYPE: 'CLUSTER', REDIS_URL: addresses.join(), REDIS_TIMEOUT: '1m' };
  return { cluster, env };
}
