/** A reset through one replica must reach everything that another replica remembers. */
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { startReplica, startReplicaPair } from '../../support/replica-pair.ts';
import { awaitRereads } from '../api/rereads.ts';

const DAILY = 'unit: day, requests_per_unit: 10';
const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { ${DAILY} } }
  - { key: login, rate_limit: { ${DAILY}, block_for: 1h } }
  - { key: bucket, rate_limit: { ${DAILY}, algorithm: token_bucket } }
  - { key: sliding, rate_limit: { ${DAILY}, algorithm: sliding_window } }
`;
const CACHE = { LOCAL_CACHE_SIZE_IN_BYTES: '1000000' };

test.each([{}, { KEY_FORMAT: 'reference' }])(
  'with %o, a reset holds in the next outage',
  { tags: 'slow' },
  async (env) => {
    const { a, b, redis } = await startReplicaPair(LIMITS, env);
    const clients = ['user=ann', 'login=ann', 'bucket=ann', 'sliding=ann'];
    for (const client of [...clients, 'user=bob']) expect(await b.allowed(client, 12)).toBe(10);
    for (const client of clients)
      await awaitRereads(() => a.weir('counter', 'reset', 'shop', client, '--reason', 'test'));
    expect(await a.allowed('user=ann', 1)).toBe(1);
    await redis[Symbol.asyncDispose]();
    const allowed = [...clients, 'user=bob'].map((client) => b.allowed(client, 3));
    expect(await Promise.all(allowed)).toEqual([3, 3, 3, 3, 0]);
  },
);

test('a lift resets the count of a replica that never saw the lockout', {
  tags: 'slow',
}, async () => {
  const { a, b, redis } = await startReplicaPair(LIMITS);
  expect([await b.allowed('login=ann', 10), await a.allowed('login=ann', 1)]).toEqual([10, 0]);
  await awaitRereads(() =>
    a.weir('lockout', 'lift', 'shop', '--all', '--reset', '--reason', 'test'),
  );
  await redis[Symbol.asyncDispose]();
  expect(await b.allowed('login=ann', 3)).toBe(3);
});

test('a burst of credits elsewhere keeps the counts of a domain in mode local', {
  tags: 'slow',
}, async () => {
  const { a, b, redis } = await startReplicaPair(LIMITS);
  const control = connectRedis(redis.port);
  await awaitRereads(() =>
    a.weir('override', 'set', 'shop', '--mode', 'local', '--reason', 'test'),
  );
  expect(await b.allowed('user=ann', 12)).toBeGreaterThan(0);
  const set = JSON.parse((await control.get('weir:overrides')) ?? '');
  const givenBack = Array.from({ length: 64 }, (_, index) => ({
    key: `other${index}`,
    untilMs: 1,
    lengthMs: 1,
  }));
  await awaitRereads(() =>
    control.set('weir:overrides', JSON.stringify({ ...set, version: set.version + 1, givenBack })),
  );
  expect(await b.allowed('user=ann', 3)).toBe(0);
});

test('a reset through a replica without the cache reaches a replica with it', {
  tags: 'slow',
}, async () => {
  const redisPort = (await startOwnRedis()).port;
  const a = await startReplica(LIMITS, { redisPort });
  const b = await startReplica(LIMITS, { redisPort, env: CACHE });
  expect(await b.allowed('user=bob', 12)).toBe(10);
  await awaitRereads(() => a.weir('counter', 'reset', 'shop', 'user=bob', '--reason', 'test'));
  expect(await b.allowed('user=bob', 12)).toBe(10);
});

test.each([
  ['warns', {}, /^0\n.*warning: cannot notify the replicas/s],
  ['fails with the cache', CACHE, /^1\n.*were credited, but Weir cannot notify the replicas/s],
])('a reset that cannot be announced %s', async (_, env, expected) => {
  const redisPort = (await startOwnRedis()).port;
  const replica = await startReplica(LIMITS, { redisPort, env });
  const control = connectRedis(redisPort);
  await replica.allowed('user=ann', 1);
  await control.set('weir:overrides', 'text');
  expect(
    (await replica.weir('counter', 'reset', 'shop', 'user=ann', '--reason', 'test')).join('\n'),
  ).toMatch(expected);
});
