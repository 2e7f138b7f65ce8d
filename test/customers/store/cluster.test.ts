/** Writes to customer records follow a Redis Cluster's redirections. */
import { expect, onTestFinished, test } from 'vitest';
import { computeSlot } from '../../../src/counters/redis/cluster/slots.ts';
import { openSharedRedis } from '../../../src/service/stores/shared-redis.ts';
import type { RedisSettings } from '../../../src/settings/settings.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import type { RedisNode } from '../../support/redis/redis-node.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { until } from '../../support/waiting.ts';
import { createStore, KEY, KEYS, listRecords, setRecords } from './fixture.ts';

test('every write succeeds during a manual failover and a slot migration', {
  tags: 'slow',
}, async () => {
  await using servers = await startClusterFixture({ primaries: 2 });
  await servers.tolerateDelays();
  const primaries = await servers.primaries();
  const settings = parseTestSettings({
    REDIS_TYPE: 'CLUSTER',
    REDIS_URL: primaries.map(({ address }) => address).join(),
  });
  const { redis } = openSharedRedis(settings.redis as RedisSettings, settings);
  onTestFinished(() => redis.close());
  const store = createStore(redis);
  let writes = 0;
  const write = async (): Promise<void> => {
    await setRecords(store, { [`user=u${writes}`]: 'pro' });
    writes += 1;
  };
  const writeDuring = async (change: Promise<unknown>): Promise<void> => {
    const state = { isDone: false };
    const done = change.finally(() => (state.isDone = true));
    while (!state.isDone) await write();
    await done;
    await write();
  };
  await write();
  const slot = computeSlot(KEY);
  const keyCounts = await Promise.all(primaries.map((node) => node.call('DBSIZE')));
  const [owner, other] = (keyCounts[0] === 0 ? primaries.toReversed() : primaries) as [
    RedisNode,
    RedisNode,
  ];
  const promoted = servers.getPartner(owner);
  await writeDuring(servers.failover(promoted).then(() => servers.waitForPromotion(owner)));

  // A key that does not exist on the migrating node gets ASK.
  const [promotedId, otherId] = await Promise.all(
    [promoted, other].map(async (node) => String(await node.call('CLUSTER', 'MYID'))),
  );
  await until(
    () =>
      other
        .call('CLUSTER', 'SETSLOT', String(slot), 'IMPORTING', String(promotedId))
        .catch(() => null),
    Boolean,
  );
  await promoted.call('CLUSTER', 'SETSLOT', String(slot), 'MIGRATING', String(otherId));
  expect(await redis.call('GET', [KEYS.lock])).toBeNull();
  await writeDuring(servers.reshard([slot], { from: promoted, to: other }));
  expect(Object.keys(await listRecords(createStore(redis)))).toHaveLength(writes);
});
