// @module-tag slow
import { expect, onTestFinished, test, vi } from 'vitest';
import { BINS_DEFAULT, Bins } from '../../../src/counters/redis/cluster/bins.ts';
import { SlotOwnerSource } from '../../../src/counters/redis/cluster/slot-owner-source.ts';
import { RedisSource } from '../../../src/customers/usage/redis-source.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import type { MoveStep } from '../../support/redis/cluster-slots.ts';
import type { RedisNode } from '../../support/redis/redis-node.ts';
import { SENTINEL_PRIMARY, startSentinelFixture } from '../../support/redis/sentinel-fixture.ts';
import { startServerlessRedis } from '../../support/redis/serverless-redis.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { until } from '../../support/waiting.ts';
import { connect } from '../store/connect.ts';
import { DECADE, omitPeriods, startUsageReplica } from './fixture.ts';

const RULES = `  - { key: customer, rate_limit: { ${DECADE}, keep_periods: 1 } }`;
const MOVED = 'slots of the Redis Cluster moved during the listing: start it again';

/** Adds customers once Redis is reachable, and checks that each has a row. */
async function expectListing(
  replica: Awaited<ReturnType<typeof startUsageReplica>>,
  count: number,
): Promise<void> {
  await until(
    () => replica.weir('counter', 'get', 'shop', 'customer=c0'),
    ([code]) => code === 0,
  );
  const customers = await replica.addCustomers(count);
  const rows = customers.map((customer) => `${customer},1,1,0,5,`);
  expect(omitPeriods(await replica.listCsv('customer'))).toEqual(rows);
}

test('lists all primaries of a cluster, and fails instead of missing the keys of a moving slot', async () => {
  const cluster = await startClusterFixture();
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  await cluster.tolerateDelays();
  const [seed, second] = cluster.nodes() as [RedisNode, RedisNode];
  const env = { REDIS_TYPE: 'CLUSTER', CACHE_KEY_PREFIX: 'p:' };
  const replica = await startUsageReplica(RULES, { redisPort: seed.port, env });
  await expectListing(replica, 400);

  const { nextPageToken: pageToken } = await replica.listPage({});
  const slot = new Bins(BINS_DEFAULT, 'p:').slots[0] as number;
  const from = await cluster.findOwner(slot);
  const outcomes: unknown[] = [];
  const onStep = async ({ phase }: MoveStep): Promise<void> => {
    if (phase === 'marked')
      outcomes.push((await replica.weir('usage', 'shop', '--limit', 'customer')).join(' '));
  };
  await cluster.reshard([slot], { from, to: from === seed ? second : seed, onStep });
  outcomes.push((await replica.listPage({ pageToken })).message);
  expect(outcomes).toEqual([`1 weir: ${MOVED}`, MOVED]);
});

test.each([
  ['logs in', { REDIS_AUTH: 'default:any' }],
  ['awaits a reply', {}],
])('reports a slot that moves while the listing %s, and then a real outage', async (_, env) => {
  await using cluster = await startClusterFixture({ primaries: 2, hasReplicas: false });
  const slot = new Bins(BINS_DEFAULT, '').slots[0] as number;
  const from = await cluster.findOwner(slot);
  const to = cluster.nodes().find((node) => node !== from) as RedisNode;
  const { redis } = parseTestSettings({
    ...env,
    REDIS_TYPE: 'CLUSTER',
    REDIS_URL: `127.0.0.1:${to.port}`,
  });
  const source = new RedisSource(redis!, '');
  const find = vi.spyOn(SlotOwnerSource.prototype, 'find');
  onTestFinished(() => {
    find.mockRestore();
    source.close();
  });
  await to.call('CLUSTER', 'SETSLOT', slot, 'IMPORTING', await from.text('CLUSTER', 'MYID'));

  // A frozen owner cannot redirect, so only a poll of the topology reveals the move.
  from.freeze();
  const failure = source.prepare().catch((error: unknown) => error);
  expect(await find.mock.results[0]?.value).toMatchObject({ port: from.port });
  await to.call('CLUSTER', 'SETSLOT', slot, 'NODE', await to.text('CLUSTER', 'MYID'));
  // After a stall, this resumes the fast polls.
  await (find.mock.contexts[0] as SlotOwnerSource).find();
  expect(await failure).toMatchObject({ code: 'conflict', message: MOVED });

  await source.prepare();
  await to.kill();
  await expect(source.prepare()).rejects.toMatchObject({ code: 'unavailable' });
});

test('lists all shards of a serverless endpoint, which rejects scripts without keys', async () => {
  const redis = await startServerlessRedis();
  onTestFinished(async () => await redis[Symbol.asyncDispose]());
  const env = { REDIS_TYPE: 'CLUSTER' };
  const replica = await startUsageReplica(RULES, { redisPort: redis.port, env });
  await expectListing(replica, 120);
});

test('lists the primary that the Sentinels name', async () => {
  const fixture = await startSentinelFixture();
  onTestFinished(() => fixture[Symbol.asyncDispose]());
  await fixture.tolerateDelays();
  const env = {
    REDIS_TYPE: 'SENTINEL',
    REDIS_URL: `${SENTINEL_PRIMARY},${fixture.sentinelAddresses()}`,
  };
  const replica = await startUsageReplica(RULES, { env });
  await expectListing(replica, 3);
});

test('continues a listing on another replica, but not on a restarted Redis', async () => {
  const redis = await startOwnRedis();
  const first = await startUsageReplica(RULES, { redisPort: redis.port });
  const second = await startUsageReplica(RULES, { redisPort: redis.port });
  await first.addCustomers(400);
  const { nextPageToken: pageToken } = await first.listPage({});
  expect((await second.listPage({ pageToken })).usages).not.toEqual([]);
  expect((await second.listPage({ pageToken: `${pageToken}x` })).code).toBe('invalid_argument');

  await redis.kill();
  expect((await first.listPage({ pageToken })).code).toBe('unavailable');
  await startOwnRedis(redis.port);
  expect(await first.listPage({ pageToken })).toEqual({
    code: 'aborted',
    message: 'Redis restarted or failed over during the listing: start it again',
  });
});

test('records the usage of an outage when Redis returns', async () => {
  let redis = await startOwnRedis();
  const env = { STORE_FAILURE_MODE: 'open' };
  const replica = await startUsageReplica(RULES, { redisPort: redis.port, env });
  for (const [descriptor, allowed] of [
    ['customer=acme', 4],
    ['customer=globex', 3],
  ] as const) {
    await redis.kill();
    await expect.poll(replica.metrics).toMatch(/^weir_store_healthy(?:\{.*\})? 0$/m);
    expect(await replica.send(descriptor, allowed)).toBe(200);
    redis = await startOwnRedis(redis.port);
    const { usages } = await until(
      () => replica.listPage({}),
      (page) => page.usages?.length > 0,
    );
    expect(usages).toMatchObject([{ descriptor, used: 0, allowed }]);
  }
});

test('names the missing permission, and a key that holds no count', async () => {
  const { port } = await startOwnRedis();
  const { listPage } = await startUsageReplica(RULES, { redisPort: port });
  const { redis } = connect(port);
  await redis.set('10y4:shop,8:customer=acme', 'text');
  expect((await listPage({})).message).toContain(
    "'10y4:shop,8:customer=acme' does not hold a count",
  );
  await redis.acl('SETUSER', 'default', '-scan');
  expect(await listPage({})).toEqual({
    code: 'failed_precondition',
    message: expect.stringContaining('needs +scan +mget'),
  });
});

test('says that a declared proxy prevents a listing', async () => {
  const { port } = await startOwnRedis();
  const env = { REDIS_TYPE: 'PROXY' };
  const { listPage } = await startUsageReplica(RULES, { redisPort: port, env });
  expect((await listPage({})).message).toBe('cannot list usage: a Redis proxy cannot list keys');
});
