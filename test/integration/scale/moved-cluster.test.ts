import { expect, test } from 'vitest';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { startForwarder } from '../../support/servers/forwarder.ts';
import { SHOP } from './shop.ts';

test('a replica follows a cluster of nine nodes to new addresses, twice', async () => {
  const startCluster = () => startClusterFixture({ primaries: 9, hasReplicas: false });
  await using first = await startCluster();
  await using endpoint = await startForwarder(first.nodes()[0]?.port as number);
  const options = { redisPort: endpoint.port, env: { REDIS_TYPE: 'CLUSTER' } };
  const replica = await startReplica(SHOP, options);
  expect(await replica.allowed('address=a', 1)).toBe(1);
  await first[Symbol.asyncDispose]();

  for (const hits of [3, 5]) {
    await using cluster = await startCluster();
    endpoint.target = cluster.nodes()[0]?.port as number;
    const descriptor = `address=${hits}`;
    expect(await replica.allowed(descriptor, hits)).toBe(hits);
    // A new replica knows only what the new cluster has.
    const reader = await startReplica(SHOP, options);
    await expect.poll(() => reader.counts(descriptor)).toEqual([hits]);
    await reader.stop();
  }
});
