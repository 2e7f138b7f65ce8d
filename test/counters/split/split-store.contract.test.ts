import { Redis } from 'ioredis';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { SplitCounterStore } from '../../../src/counters/split/split-counter-store.ts';
import type { Charge, CounterStore } from '../../../src/limiter/counter-store.ts';
import { type ContractFixture, counterStoreContract } from '../../contract/counter-store.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { buildStore, followRedisClock } from '../redis/fixture.ts';

/** Shards by the last character, so that most groups of the contract span both stores. */
function selectShard({ key }: Charge): number {
  return (key.charCodeAt(key.length - 1) || 0) % 2;
}

function createSplitStore(stores: readonly CounterStore[]): SplitCounterStore {
  return new SplitCounterStore({
    name: 'split',
    stores,
    selectShard,
    monotonic: () => performance.now(),
  });
}

function createMemoryFixture(): ContractFixture {
  let time = Date.now();
  const store = createSplitStore([1, 2].map(() => new MemoryCounterStore({ now: () => time })));
  return {
    store,
    now: async () => time,
    reach: async (until) => {
      time = Math.max(time, until);
    },
    atomicGroupsLast: false,
    isSplit: true,
    close: () => store.close(),
  };
}

async function createRedisFixture(): Promise<ContractFixture> {
  const servers = [await startRedis(), await startRedis()] as const;
  const store = createSplitStore(servers.map(({ port }) => buildStore(port).store));
  const redis = new Redis(servers[0].port);
  await store.start();
  return {
    store,
    ...followRedisClock(redis),
    atomicGroupsLast: true,
    isSplit: true,
    close: async () => {
      await store.close();
      redis.disconnect();
      await Promise.all(servers.map((server) => server.stop()));
    },
  };
}

counterStoreContract('two memory stores', async () => createMemoryFixture());
counterStoreContract('two Redis stores', createRedisFixture);
