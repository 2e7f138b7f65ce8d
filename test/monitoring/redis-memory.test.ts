/** What `weir status` says about the eviction policy and the memory of Redis. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { findMemoryProblems } from '../../src/admin/problems/redis-memory.ts';
import { buildLimits, startFleet } from './real-fleet.ts';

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

test.each([
  { policy: 'allkeys-lru', usedRatio: 0.5 },
  { policy: 'allkeys-lru', usedRatio: 1 },
  { policy: null, usedRatio: null },
])('the advice for %j exempts a cache from volatile-ttl', (server) => {
  const [problem] = findMemoryProblems([server], { name: 'Redis', hasLastingCounters: true });
  expect(problem?.text).toMatch(/is also a cache.*volatile-ttl/);
});

/** The Redis knows INFO only as INFX, and a relay in front can rename the INFO of a client. */
async function startOnManagedRedis(allowsInfo: boolean, limits: string) {
  const args = '--maxmemory 4mb --maxmemory-policy volatile-lru --rename-command INFO INFX';
  const fleet = await startFleet({ limits, redisArgs: args.split(' '), replicas: [] });
  const relay = createServer((client) => {
    const upstream = connect(fleet.server.port, '127.0.0.1').on('error', () => {});
    upstream.pipe(client);
    client.on('error', () => {}).on('close', () => upstream.destroy());
    client.on('data', (chunk: Buffer) => {
      const text = chunk.toString('latin1');
      upstream.write(allowsInfo ? text.replace(/\r\ninfo\r\n/gi, '\r\nINFX\r\n') : text, 'latin1');
    });
  });
  onTestFinished(() => fleet[Symbol.asyncDispose]().finally(() => relay.close()));
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  const replica = await fleet.start({ redisPort: (relay.address() as AddressInfo).port });
  return { redis: fleet.redis, ...replica };
}

test('where only clients may call INFO, a risky policy is a note until Redis fills up', {
  tags: 'slow',
}, async () => {
  const limits = buildLimits('2, keep_periods: 1').replace('year', 'hour');
  const { redis, awaitStatus, awaitMetric, metrics } = await startOnManagedRedis(true, limits);
  await awaitStatus(/^0\n.*if Redis fills up.*maxmemory-policy volatile-lru/s);
  expect(await metrics()).not.toMatch(/^weir_problem\{.* 1$/m);
  for (let key = 0; key < 700; key++) await redis.set(`${key}`, 'x'.repeat(5000), 'EX', 600);
  await awaitStatus(/^1\n.*at least 85%.*volatile-lru/s);
  await awaitMetric(/weir_problem\{kind="evictions"/);
  await awaitMetric(/weir_problem\{kind="eviction_policy"/);
  await redis.config('SET', 'maxmemory-policy', 'noeviction');
  expect(await awaitStatus(/at least 85%.*rejects writes/)).not.toContain('volatile-lru');
  await redis.config('SET', 'maxmemory-policy', 'volatile-ttl');
  await expect.poll(() => awaitStatus(/^\d/)).not.toMatch(/at least 85%|volatile-lru/);
});

test('a policy that Weir cannot read is a note', { tags: 'slow' }, async () => {
  const { awaitStatus } = await startOnManagedRedis(false, buildLimits(2));
  await awaitStatus(/^0\n.*cannot read the eviction policy/s);
});
