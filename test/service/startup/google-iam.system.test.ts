/** A replica with Google IAM authentication. A Redis whose password is the mock's token imitates Memorystore. */
import { execFile } from 'node:child_process';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { startOneNodeCluster } from '../../support/redis/one-node-cluster.ts';
import { SENTINEL_PRIMARY, startSentinelFixture } from '../../support/redis/sentinel-fixture.ts';
import {
  GOOGLE_TOKEN,
  type GoogleMock,
  startGoogleMock,
} from '../../support/servers/google-mock.ts';
import { SERVICE_MAIN, spawnService } from '../../support/service.ts';
import { pause } from '../../support/waiting.ts';

const FILES = {
  'shop.yaml': `domain: shop
descriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 100 } }]`,
};
const CLI = join(dirname(SERVICE_MAIN), `cli/weir${SERVICE_MAIN.slice(-3)}`);

function disposeAfterTest<T extends AsyncDisposable>(resource: T): T {
  onTestFinished(async () => await resource[Symbol.asyncDispose]());
  return resource;
}

/** Returns a connection that stays logged in. */
async function requirePassword(port: number, password: string): Promise<Redis> {
  const admin = new Redis(port, '127.0.0.1');
  onTestFinished(() => admin.disconnect());
  await admin.config('SET', 'requirepass', password);
  return admin;
}

async function startReplica(google: GoogleMock, redisPort: number, own = {}) {
  const env = { ...google.env, REDIS_GCP_IAM_AUTH: 'true', LOG_LEVEL: 'debug', ...own };
  const service = disposeAfterTest(await spawnService({ files: FILES, redisPort, env }));
  return { service, getReady: () => service.get('http', '/ready').catch(() => 'starting\n') };
}

const TOPOLOGIES = {
  SINGLE: async () => ({ port: (await startOwnRedis()).port, env: {} }),
  CLUSTER: async () => ({ port: disposeAfterTest(await startOneNodeCluster()).port, env: {} }),
  SENTINEL: async () => {
    const fixture = disposeAfterTest(await startSentinelFixture());
    await fixture.tolerateDelays();
    for (const { port } of fixture.sentinels) {
      const sentinel = new Redis(port, '127.0.0.1');
      await sentinel.call('SENTINEL', 'SET', SENTINEL_PRIMARY, 'auth-pass', GOOGLE_TOKEN);
      sentinel.disconnect();
    }
    const env = { REDIS_URL: `${SENTINEL_PRIMARY},${fixture.sentinelAddresses()}` };
    return { port: fixture.primary().port, env };
  },
};

test.each(['SINGLE', 'CLUSTER', 'SENTINEL'] as const)(
  'with REDIS_TYPE=%s, a replica and a command each log in with one token',
  async (type) => {
    const [google, redis] = await Promise.all([startGoogleMock(), TOPOLOGIES[type]()]);
    const admin = await requirePassword(redis.port, GOOGLE_TOKEN);
    const env = {
      REDIS_TYPE: type,
      REDIS_URL: `127.0.0.1:${redis.port}`,
      REDIS_GCP_IAM_AUTH: 'true',
      EVENTS_STREAM: 'events',
      ...redis.env,
    };
    const { service, getReady } = await startReplica(google, redis.port, env);
    await expect.poll(getReady).toBe('OK');
    await service.waitForMetric('weir_store_healthy{store="redis"}', 1);
    expect(await service.check('shop', { user: 'ann' }, 7)).toBe(200);
    expect(await admin.mget(await admin.keys('*user=ann'))).toEqual(['7']);
    expect(google.requests).toHaveLength(1);
    expect(service.child.output).not.toContain(GOOGLE_TOKEN);
    await promisify(execFile)(process.execPath, [CLI, 'events'], {
      env: { ...google.env, ...env },
    });
    expect(google.requests).toHaveLength(2);
  },
);

test('each reconnect uses the current token', async () => {
  const [google, { port }] = await Promise.all([startGoogleMock(), startOwnRedis()]);
  google.behavior.seconds = 1;
  const admin = await requirePassword(port, GOOGLE_TOKEN);
  const { service, getReady } = await startReplica(google, port);
  await expect.poll(getReady).toBe('OK');
  for (const reconnects of [1, 2]) {
    google.behavior.token = `token-${reconnects}`;
    await admin.config('SET', 'requirepass', google.behavior.token);
    await admin.call('CLIENT', 'KILL', 'TYPE', 'normal');
    await expect.poll(() => service.metricSum('weir_redis_reconnects_total')).toBe(reconnects);
  }
});

test.each([
  ['reachable', async () => (await startOwnRedis()).port],
  ['unreachable', freePort],
])('with a %s Redis, a replica is ready only once it has credentials', async (_, getPort) => {
  const google = await startGoogleMock();
  google.behavior.state = 'denying';
  const { service, getReady } = await startReplica(google, await getPort());
  await expect
    .poll(() => service.child.output)
    .toMatch(/no Google credentials.*no service account/);
  await expect.poll(getReady).toContain('no Google credentials for Redis (gcp_credentials)');
  google.behavior.state = 'working';
  await expect.poll(getReady).toBe('OK');
});

test('a refused token keeps a replica unready, names the roles, and is retried slowly', async () => {
  const [google, { port }] = await Promise.all([startGoogleMock(), TOPOLOGIES.CLUSTER()]);
  const admin = await requirePassword(port, 'other');
  const { service, getReady } = await startReplica(google, port, { REDIS_TYPE: 'CLUSTER' });
  await expect
    .poll(getReady)
    .toMatch(/\(gcp_login\).*roles\/memorystore\.dbConnectionUser.*roles\/redis\.dbConnectionUser/);
  const countRefusals = async (): Promise<number> =>
    Number(/errorstat_WRONGPASS:count=(\d+)/.exec(await admin.info('errorstats'))?.[1]);
  await expect.poll(countRefusals).toBeGreaterThanOrEqual(5);
  const before = await countRefusals();
  // Without the backoff, the topology polls alone would log in 20 times.
  await pause(2000);
  expect((await countRefusals()) - before).toBeLessThan(8);
  expect(service.child.output).not.toMatch(new RegExp(`REDIS_AUTH|${GOOGLE_TOKEN}`));
  await admin.config('SET', 'requirepass', GOOGLE_TOKEN);
  await expect.poll(getReady).toBe('OK');
});

test.each([
  ['true', true],
  ['', false],
])("with REDIS_GCP_IAM_AUTH='%s', Google's code and server are used: %s", async (value, isUsed) => {
  const [google, { port }] = await Promise.all([startGoogleMock(), startOwnRedis()]);
  // NODE_DEBUG prints the path of each file that the service loads.
  const env = { REDIS_GCP_IAM_AUTH: value, NODE_DEBUG: 'module' };
  const { service, getReady } = await startReplica(google, port, env);
  await expect.poll(getReady).toBe('OK');
  expect(await service.check('shop', { user: 'ann' })).toBe(200);
  expect(/google-token|google-auth|gaxios/.test(service.child.output)).toBe(isUsed);
  expect(google.requests.length > 0).toBe(isUsed);
});
