/**
 * Runs the service on each Redis topology.
 * A cheaper test is test/service/stores/redis-user.system.test.ts.
 */
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../config/support.ts';
import { RlsClient } from '../support/clients/rls-client.ts';
import { startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { SENTINEL_PRIMARY, startSentinelFixture } from '../support/redis/sentinel-fixture.ts';
import { type Service, startService } from '../support/service.ts';

const FILES = {
  'shop.yaml': `
domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 3 } }
  - { key: path, rate_limit: { unit: second, requests_per_unit: 1000 } }
`,
};

async function startWithRedis(env: Readonly<Record<string, string>>): Promise<Service> {
  return startService({
    files: FILES,
    env: { BACKEND_TYPE: 'redis', REDIS_TIMEOUT: '5s', ...env },
  });
}

/** Returns the codes of `times` requests by one user. */
async function collectCodes(service: Service, user: string, times: number): Promise<string[]> {
  using client = new RlsClient(service.ports.grpc);
  const descriptors = [
    { entries: [{ key: 'user', value: user }] },
    { entries: [{ key: 'path', value: '/' }] },
  ];
  return await client.collectCodes({ domain: 'shop', descriptors }, times);
}

const THREE_PASS = ['OK', 'OK', 'OK', 'OVER_LIMIT'];

test('counts through a Unix socket', async () => {
  const path = join(createLimitsDirectory(), 'redis.sock');
  await using redis = await startRedis({ args: ['--unixsocket', path] });
  await using service = await startWithRedis({ REDIS_SOCKET_TYPE: 'unix', REDIS_URL: path });
  expect(await collectCodes(service, 'ann', 4)).toEqual(THREE_PASS);
  expect(redis.pid).toBeGreaterThan(0);
});

test('finds the primary through Sentinel URLs with a password', async () => {
  await using fixture = await startSentinelFixture();
  const user = ['SETUSER', 'weir', 'on', '>pw', '+@all'];
  await Promise.all(fixture.sentinels.map((sentinel) => sentinel.call('ACL', ...user)));
  const urls = fixture.sentinels.map(({ address }) => `redis://weir:pw@${address}`);
  const url = [SENTINEL_PRIMARY, ...urls].join();
  await using service = await startWithRedis({ REDIS_TYPE: 'SENTINEL', REDIS_URL: url });
  expect(await collectCodes(service, 'ann', 4)).toEqual(THREE_PASS);
  expect(Number(await fixture.primary().text('DBSIZE'))).toBeGreaterThan(0);
});

test('shares counters between two services on a cluster', async () => {
  await using fixture = await startClusterFixture();
  const [first] = fixture.nodes();
  const env = { REDIS_TYPE: 'CLUSTER', REDIS_URL: first?.address ?? '' };
  await using one = await startWithRedis(env);
  await using two = await startWithRedis(env);
  for (const user of ['ann', 'bob', 'cid', 'dee']) {
    expect([...(await collectCodes(one, user, 2)), ...(await collectCodes(two, user, 2))]).toEqual(
      THREE_PASS,
    );
  }
  const nodes = await one.get('metrics', '/metrics');
  const calledNodes = nodes.match(/^weir_redis_calls_total\{[^}]*\} [1-9]/gm) ?? [];
  expect(calledNodes.length).toBeGreaterThan(1);
  const clusterBreaker = 'weir_breaker_closed{redis="main",node="cluster",class="check"}';
  expect(await one.metric(clusterBreaker)).toBe(1);
});

test('stores only per-second limits in the per-second Redis', async () => {
  await using main = await startRedis();
  await using second = await startRedis();
  await using service = await startWithRedis({
    REDIS_SOCKET_TYPE: 'tcp',
    REDIS_URL: `127.0.0.1:${main.port}`,
    REDIS_PERSECOND: 'true',
    REDIS_PERSECOND_SOCKET_TYPE: 'tcp',
    REDIS_PERSECOND_URL: `127.0.0.1:${second.port}`,
    REDIS_PERSECOND_TIMEOUT: '5s',
  });
  expect(await collectCodes(service, 'ann', 4)).toEqual(THREE_PASS);
  const charged = (name: string) =>
    service.metricSum('weir_redis_charges_total', `redis="${name}"`);
  // Each Redis also got one write at startup.
  expect([await charged('main'), await charged('per_second')]).toEqual([5, 5]);
  const redis = new Redis(main.port);
  const keys = (await redis.keys('*')).filter(
    (key) => !/weir:(?:sequence|serving|limits|traffic|ready)/.test(key),
  );
  redis.disconnect();
  expect(keys).toHaveLength(1);
});
