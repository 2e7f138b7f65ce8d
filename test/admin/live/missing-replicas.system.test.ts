/** Replicas that crash, shut down, lack an admin port or cannot read overrides, on a real Redis. */
import { expect, onTestFinished, test } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/child.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { type ServiceOptions, startService } from '../../support/service.ts';

const files = {
  'shop.yaml': `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: day, requests_per_unit: 100000 } }
`,
};
const BLOCK = ['--limit', '0', '--reason', 'abuse'];
const REGISTRY = 'weir:overrides:replicas{weir:overrides}';

async function setUp() {
  const { port: redisPort } = await startOwnRedis();
  const redis = connectRedis(redisPort);
  /** Starts a process without ADMIN_PORT. */
  const spawn = async (options: ServiceOptions = {}) => {
    const service = await startService({ files, redisPort, ...options });
    onTestFinished(() => service[Symbol.asyncDispose]());
    return { service, ask: (user: string) => service.check('shop', { user }) };
  };
  return { redis, spawn, startAdmin: () => startAdminReplica({ files, redisPort }) };
}

const filterNotices = (lines: readonly unknown[]): string[] =>
  lines.map(String).filter((line) => line.startsWith('! '));

test('replicas without ADMIN_PORT follow overrides, and only one that crashes is reported', async () => {
  const { redis, spawn, startAdmin } = await setUp();
  const [crashing, leaving] = await Promise.all([spawn(), spawn({ env: { WORKERS: '2' } })]);
  expect(await redis.keys('weir:overrides*')).toEqual([]);

  const admin = await startAdmin();
  await admin.weir('override', 'set', 'shop', 'user=eve', ...BLOCK);
  await admin.weir('customer', 'set', 'shop', 'user=mal', ...BLOCK);
  await until(
    () => Promise.all([crashing, leaving].flatMap(({ ask }) => [ask('eve'), ask('mal')])),
    (statuses) => statuses.every((status) => status === 429),
  );
  await expect.poll(() => redis.hlen(REGISTRY)).toBe(3);

  await Promise.all([crashing.service.stop('SIGKILL'), leaving.service.stop('SIGTERM')]);
  const { ports } = crashing.service;
  // A stall can add a brief notice, whereas the notice of a missing replica lasts 10 minutes.
  const readStatus = async () => {
    const [code, ...lines] = await admin.weir('status');
    return [code, filterNotices(lines)];
  };
  await expect
    .poll(readStatus)
    .toEqual([
      1,
      [expect.stringMatching(`:${ports.grpc} has been missing for .+ or in 10 minutes`)],
    ]);
  await until(
    async () => (await admin.weir('override', 'set', 'shop', 'user=eve', ...BLOCK)).join('\n'),
    (text) => new RegExp(`may not reach \\S+:${ports.grpc}: see weir status`).test(text),
  );

  const restarted = await spawn({ ports });
  expect([await restarted.ask('eve'), await restarted.ask('mal')]).toEqual([429, 429]);
  await expect.poll(readStatus).toEqual([0, []]);
});

test('a replica that cannot read overrides is reported, and one missing for 10 minutes is not', async () => {
  const { redis, startAdmin } = await setUp();
  const admin = await startAdmin();
  const state = JSON.stringify({ name: 'long-gone', overridesError: null });
  await redis.hset(REGISTRY, 'old-id', `${Date.now() - 601_000} ${state}`);
  expect(await admin.weir('override', 'set', 'shop', 'user=eve', ...BLOCK)).toContain(
    'every replica applies it within a second',
  );
  await redis.set('weir:overrides', 'nonsense');
  await startAdmin();
  await expect.poll(() => redis.hexists(REGISTRY, 'old-id')).toBe(0);
  await expect
    .poll(async () => filterNotices(await admin.weir('status')))
    .toEqual([
      expect.stringContaining('overrides are out of sync: weir:overrides does not contain valid'),
    ]);
});
