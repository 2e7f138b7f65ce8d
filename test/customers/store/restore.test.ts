/** Replicas restore customer limits that Redis has lost or reverted. */
// @module-tag slow
import { expect, test } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/child.ts';
import { connect } from './connect.ts';

const FILES = {
  'shop.yaml':
    'domain: shop\ndescriptors:\n  - { key: user, rate_limit: { unit: day, requests_per_unit: 1 } }\n',
};
const HASH = 'weir:overrides:standing{weir:overrides}';
const STREAM = 'weir:overrides:standing-news{weir:overrides}';

async function startTwoReplicas() {
  const { port: redisPort } = await startOwnRedis();
  const start = () => startAdminReplica({ files: FILES, redisPort });
  const replicas = await Promise.all([start(), start()]);
  const { redis } = connect(redisPort);
  const set = (user: string, limit: string) => {
    const target = ['shop', `user=${user}`, '--reason', 'test'];
    const args = limit === '' ? ['delete'] : ['set', '--limit', limit];
    return replicas[0].weir('customer', ...args, ...target);
  };
  /** Waits until both replicas and Redis have these limits. */
  const awaitLimits = async (limits: Readonly<Record<string, string>>) => {
    for (const { explain } of replicas) {
      for (const [user, limit] of Object.entries(limits)) {
        await until(
          () => explain(`user=${user}`),
          (text) => text.includes('effective limit: ') === (limit !== '') && text.includes(limit),
        );
      }
    }
    const kept = Object.entries(limits).filter(([, limit]) => limit !== '');
    const expected = Object.fromEntries(
      kept.map(([user, limit]) => [`shop\nuser=${user}`, limit.replace('/day', '')]),
    );
    await expect.poll(() => redis.hgetall(HASH)).toEqual(expected);
  };
  return { redis, set, awaitLimits, start };
}

test('restores limits after Redis reverts to older data, and keeps a concurrent change', async () => {
  const { redis, set, awaitLimits } = await startTwoReplicas();
  await set('acme', '1000');
  await set('gone', '5');
  await awaitLimits({ acme: '1000/day', gone: '5/day' });
  const before = await Promise.all([HASH, STREAM].map((key) => redis.dumpBuffer(key)));
  await set('acme', '9000');
  await set('gone', '');
  await awaitLimits({ acme: '9000/day', gone: '' });
  // Simulates a restart from a snapshot, or a failover to a lagging server.
  await redis
    .multi()
    .restore(HASH, 0, before[0] as Buffer, 'REPLACE')
    .restore(STREAM, 0, before[1] as Buffer, 'REPLACE')
    .exec();
  await set('late', '7');
  await awaitLimits({ acme: '9000/day', gone: '', late: '7/day' });
});

test('restores all limits after another process dies during a restore', async () => {
  const { redis, set, awaitLimits, start } = await startTwoReplicas();
  await set('acme', '1000');
  await set('globex', '50');
  await awaitLimits({ acme: '1000/day', globex: '50/day' });
  await redis
    .multi()
    .flushall()
    .set(HASH.replace('{', '-lock{'), `ended-process ${Date.now() + 1500}`)
    .hset(HASH.replace('{', '-next{'), 'shop\nuser=acme', '1000')
    .exec();
  await awaitLimits({ acme: '1000/day', globex: '50/day' });
  // Deletes only the hash, as eviction by a full Redis would.
  await redis.del(HASH);
  await awaitLimits({ acme: '1000/day', globex: '50/day' });
  const later = await start();
  expect(await later.explain('user=globex')).toContain('50/day');
});
