/** What `weir status` says about the eviction policy and the memory of Redis. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { findMemoryProblems } from '../../src/admin/problems/redis-memory.ts';
import { startAdminReplica } from '../support/admin-replica.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { until } from '../support/waiting.ts';

test.each([
  ['volatile-lru', 0, true, undefined],
  ['volatile-lru', 0.849, true, 'eviction_policy_risky'],
  ['volatile-lru', null, true, 'eviction_policy_risky'],
  ['volatile-lru', 0.85, true, 'eviction_policy'],
  ['allkeys-lfu', 1, false, undefined],
  ['volatile-ttl', 1, true, undefined],
  ['noeviction', 0.849, true, undefined],
  ['noeviction', 0.85, false, 'redis_nearly_full'],
  [null, null, false, 'eviction_policy_unknown'],
])('%s at %s of maxmemory, lasting counters: %s', (policy, usedRatio, hasLastingCounters, kind) => {
  const servers = [
    { policy, usedRatio: usedRatio && 0.1 },
    { policy, usedRatio },
  ];
  const problems = findMemoryProblems(servers, { name: 'Redis', hasLastingCounters });
  expect(problems.map((problem) => problem.kind)).toEqual(kind ? [kind] : []);
});

/** Starts a Redis that knows INFO only as INFX, and a relay in front that can rename the INFO of a client. */
async function startManagedRedis(allowsInfo: boolean) {
  const args = '--maxmemory 4mb --maxmemory-policy volatile-lru --rename-command INFO INFX';
  const server = await startRedis({ args: args.split(' ') });
  const relay = createServer((client) => {
    const upstream = connect(server.port, '127.0.0.1').on('error', () => {});
    upstream.pipe(client);
    client.on('error', () => {}).on('close', () => upstream.destroy());
    client.on('data', (chunk: Buffer) => {
      const text = chunk.toString('latin1');
      upstream.write(allowsInfo ? text.replace(/\r\ninfo\r\n/gi, '\r\nINFX\r\n') : text, 'latin1');
    });
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  const redis = new Redis({ host: '127.0.0.1', port: server.port, enableReadyCheck: false });
  onTestFinished(async () => {
    redis.disconnect();
    relay.close();
    await server.kill();
  });
  const start = async (keys = 'unit: month') => {
    const { weir, metrics } = await startAdminReplica({
      files: {
        'shop.yaml': `domain: shop\ndescriptors: [{ key: user, rate_limit: { ${keys}, requests_per_unit: 2 } }]`,
      },
      redisPort: (relay.address() as AddressInfo).port,
      env: { LOG_LEVEL: 'error' },
    });
    const readStatus = async (): Promise<string> => (await weir('status')).join('\n');
    return {
      awaitStatus: (pattern: RegExp) => until(readStatus, (text) => pattern.test(text)),
      listKinds: async (): Promise<string[]> =>
        (await metrics()).match(/(?<=^weir_problem\{.*kind=")\w+(?=.* 1$)/gm) ?? [],
    };
  };
  return { redis, start };
}

test('where only clients may call INFO, a risky policy is a note until Redis fills up', async () => {
  const { redis, start } = await startManagedRedis(true);
  const { awaitStatus, listKinds } = await start('unit: hour, keep_periods: 1');
  expect(await awaitStatus(/if Redis fills up.*volatile-lru/)).toMatch(/^0\n/);
  expect(await listKinds()).toEqual([]);
  for (let key = 0; key < 700; key++) await redis.set(`${key}`, 'x'.repeat(5000), 'EX', 600);
  expect(await awaitStatus(/at least 85%.*volatile-lru/)).toMatch(/^1\n/);
  await until(
    listKinds,
    (kinds) => kinds.includes('evictions') && kinds.includes('eviction_policy'),
  );
  await redis.config('SET', 'maxmemory-policy', 'noeviction');
  await awaitStatus(/at least 85%.*rejects writes/);
});

test('a policy that Weir cannot read is a note', async () => {
  const { start } = await startManagedRedis(false);
  const { awaitStatus } = await start();
  expect(await awaitStatus(/cannot read the eviction policy/)).toMatch(/^0\n/);
});
