/** What holds for every connection of a replica, whether to a single Redis, to Sentinels or to a cluster. */
// @module-tag slow
import { Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { sendCharge } from '../../../contract/charges.ts';
import { startAdminReplica } from '../../../support/admin-replica.ts';
import { startOneNodeCluster } from '../../../support/redis/one-node-cluster.ts';
import {
  SENTINEL_PRIMARY,
  type SentinelFixture,
  startSentinelFixture,
} from '../../../support/redis/sentinel-fixture.ts';
import { requireLoopback } from '../../../support/runner/loopback.ts';
import { addDeadAddresses } from '../../../support/servers/dead-address.ts';
import { DistantLink } from '../../../support/servers/distant-link.ts';
import { delayLookups } from '../../../support/servers/slow-lookups.ts';
import { startStore } from '../cluster/fixture.ts';
import { createStore } from '../fixture.ts';

const FILES = {
  'shop.yaml':
    'domain: shop\ndescriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 5 } }]',
};

let sentinels: SentinelFixture;
let cluster: Awaited<ReturnType<typeof startOneNodeCluster>>;
beforeAll(async () => {
  [sentinels, cluster] = await Promise.all([startSentinelFixture(), startOneNodeCluster()]);
  await sentinels.tolerateDelays();
});
afterAll(() => Promise.all([sentinels[Symbol.asyncDispose](), cluster[Symbol.asyncDispose]()]));

/** Where the URL is a list, it starts with `firstHost`. */
function formatUrl(type: string, host: string, firstHost = host): string {
  if (type === 'SINGLE') return `${host}:${sentinels.primary().port}`;
  if (type === 'CLUSTER') return `${firstHost}:${cluster.port},${host}:${cluster.port}`;
  const [first, second] = sentinels.sentinels;
  return `${SENTINEL_PRIMARY},${firstHost}:${first?.port},${host}:${second?.port}`;
}

function startReplica(type: string, url: string, env: Record<string, string> = {}) {
  const redis = { REDIS_TYPE: type, REDIS_URL: url, REDIS_TIMEOUT: '5s' };
  return startAdminReplica({ files: FILES, env: { ...redis, ...env } });
}

describe.each(['SINGLE', 'SENTINEL', 'CLUSTER'])('REDIS_TYPE=%s', (type) => {
  test('gives every connection REDIS_TCP_KEEPALIVE', async () => {
    const spy = vi.spyOn(Socket.prototype, 'setKeepAlive');
    onTestFinished(() => spy.mockRestore());
    const env = { REDIS_TCP_KEEPALIVE: '10m', EVENTS_STREAM: 'events' };
    const replica = await startReplica(type, formatUrl(type, '127.0.0.1'), env);
    await replica.stop();
    expect(spy.mock.calls.length).toBeGreaterThanOrEqual(3);
    expect(new Set(spy.mock.calls.map(([, intervalMs]) => intervalMs))).toEqual(new Set([600_000]));
  });

  test('counts in Redis if lookups outlast the connection timeout, and one name never resolves', async () => {
    const fast = await startReplica(type, formatUrl(type, '127.0.0.1'));
    expect(await fast.check('user', type, 5)).toBe(200);
    delayLookups(type === 'SINGLE' ? 1200 : 600);
    const slow = await startReplica(type, formatUrl(type, 'localhost', 'hanging.invalid'));
    await expect.poll(slow.metrics).toContain('weir_store_healthy{store="redis"} 1');
    expect(await slow.check('user', type)).toBe(429);
  });

  test('counts in Redis if the first addresses of its host name drop all packets', async () => {
    // A Sentinel has half the connect timeout of a server.
    const dead = type === 'SENTINEL' ? ['127.0.0.2'] : ['127.0.0.2', '127.0.0.6'];
    for (const address of dead) await requireLoopback(address);
    const direct = await startReplica(type, formatUrl(type, '127.0.0.1'));
    expect(await direct.check('user', `dead-${type}`, 5)).toBe(200);
    const server =
      { SINGLE: sentinels.primary(), SENTINEL: sentinels.sentinels[0] }[type] ?? cluster;
    await addDeadAddresses(dead, server.port);
    const prefix = type === 'SENTINEL' ? `${SENTINEL_PRIMARY},` : '';
    const named = await startReplica(type, `${prefix}partly-dead.invalid:${server.port}`);
    await expect.poll(named.metrics).toContain('weir_store_healthy{store="redis"} 1');
    expect(await named.check('user', `dead-${type}`)).toBe(429);
  });
});

test('cx_connect_time has the milliseconds of each connect', async () => {
  await using link = await DistantLink.start(sentinels.primary().port, 100);
  const { metrics } = await startReplica('SINGLE', `127.0.0.1:${link.port}`);
  await expect.poll(metrics).toContain('ratelimit_redis_pool_cx_connect_time_count 1\n');
  const [, sumMs] = /^ratelimit_redis_pool_cx_connect_time_sum (.+)/m.exec(await metrics()) ?? [];
  expect(Number(sumMs)).toBeGreaterThan(90);
});

test('reports a lookup as the cause, and closes without waiting for it', async () => {
  delayLookups(0);
  const address = { host: 'hanging.invalid', port: 6379 };
  const impatient = createStore(0, { address, connectTimeoutMs: 10 });
  const patient = createStore(0, { address, connectTimeoutMs: 3_600_000 });
  const started = Promise.allSettled([impatient.store.start(), patient.store.start()]);
  await expect
    .poll(() => impatient.events[0])
    .toMatchObject({
      row: { name: 'slow_lookup' },
      text: 'the DNS lookup of hanging.invalid timed out',
    });
  await Promise.all([impatient.store.close(), patient.store.close(), started]);
  expect(patient.events).toEqual([]);
});

test('weir status names a lookup as the cause of an outage', async () => {
  delayLookups(0);
  const { weir } = await startReplica('SINGLE', 'absent.invalid:6379');
  expect((await weir('status')).join(' ')).toContain('the DNS lookup of absent.invalid timed out');
});

test('discovers a cluster whose round trip outlasts the usual timeout of a query', async () => {
  await using link = await DistantLink.start(cluster.port, 300);
  await using fixture = await startStore([{ host: '127.0.0.1', port: link.port }]);
  expect(await sendCharge(fixture.cluster, { key: 'distant' })).toBe('0>1');
});
