import { Redis } from 'ioredis';
import { type ContractFixture, counterStoreContract } from '../../contract/counter-store.ts';
import { describeWithRedis, findRedisProgram } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { buildStore, followRedisClock } from './fixture.ts';

async function createFixture(
  keyFormat: 'exact' | 'reference',
  program = findRedisProgram(),
): Promise<ContractFixture> {
  const server = await startRedis({ program });
  const { store } = buildStore(server.port, { keyFormat });
  const redis = new Redis(server.port);
  await store.start();
  return {
    store,
    // Reference keys follow the replica's clock, which on this host is the Redis clock.
    ...followRedisClock(redis),
    atomicGroupsLast: true,
    close: async () => {
      await store.close();
      redis.disconnect();
      await server.stop();
    },
  };
}

counterStoreContract('redis with exact keys', () => createFixture('exact'));
counterStoreContract('redis with the reference keys', () => createFixture('reference'));

for (const version of ['redis6', 'valkey'] as const) {
  describeWithRedis(version, 'exact keys', (program) => {
    counterStoreContract('redis', () => createFixture('exact', program));
  });
}
