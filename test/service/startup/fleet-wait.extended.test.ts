/** The cases of fleet-wait.test.ts that need processes, a cluster or a proxy. An IP address serves as the DNS name. */
import { expect, test } from 'vitest';
import { computeSlot } from '../../../src/counters/redis/cluster/slots.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy, describeWithTwemproxy } from '../../support/programs.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { type RedisProxy, startEnvoyProxy, Twemproxy } from '../../support/redis/redis-proxies.ts';
import { disposeAfterTest } from '../../support/runner/closing.ts';
import { requireLoopback } from '../../support/runner/loopback.ts';
import { startService } from '../../support/service.ts';

const LIMITS =
  'domain: shop\ndescriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 40 } }]';
/** The replica listens on 127.0.0.1. */
const [ALONE, BESIDE_ANOTHER] = ['127.0.0.1', '127.0.0.2'];
const WAITING = /^this replica has not reached a writable Redis yet/;

async function startPod(name: string, redisPort: number, settings: Record<string, string> = {}) {
  await requireLoopback(name);
  const env = { REPLICAS_DNS_NAME: name, ...settings };
  const service = disposeAfterTest(
    await startService({ files: { 'shop.yaml': LIMITS }, redisPort, env }),
  );
  return { service, ready: () => service.get('http', '/ready') };
}

/** The only replica must be ready, and one beside a ready replica must wait. */
async function expectOnlySecondWaits(redisPort: number, env: Record<string, string> = {}) {
  await expect.poll((await startPod(ALONE, redisPort, env)).ready).toBe('OK');
  const second = await startPod(BESIDE_ANOTHER, redisPort, env);
  await expect.poll(second.ready).toMatch(WAITING);
  return second;
}

test.each(['1', '2'])(
  'a first installation whose Redis comes later, with WORKERS=%s',
  async (WORKERS) => {
    const port = await freePort();
    const { service, ready } = await expectOnlySecondWaits(port, { WORKERS });
    using client = new RlsClient(service.ports.grpc);
    expect(await client.health('ratelimit')).toBe('SERVING');
    const redis = await startOwnRedis(port);
    await expect.poll(ready).toBe('OK');
    await redis.kill();
    await service.waitForMetric('weir_store_healthy{store="redis"}', 0);
    expect(await ready()).toBe('OK');
  },
);

test('a working per-second Redis beside a main one that is down', async () => {
  await expectOnlySecondWaits(await freePort(), {
    REDIS_PERSECOND: 'true',
    REDIS_PERSECOND_SOCKET_TYPE: 'tcp',
    REDIS_PERSECOND_URL: `127.0.0.1:${(await startOwnRedis()).port}`,
  });
});

test.each([true, false])(
  'a cluster with one dead shard, which has the records: %s',
  async (hasRecords) => {
    await using cluster = await startClusterFixture({ hasReplicas: false });
    const owner = await cluster.findOwner(computeSlot('weir:overrides'));
    const [seed, other] = cluster.nodes().filter((node) => node !== owner);
    await cluster.killPrimary(hasRecords ? owner : other!);
    const env = { REDIS_TYPE: 'CLUSTER' };
    if (hasRecords) await expectOnlySecondWaits(seed!.port, env);
    else await expect.poll((await startPod(BESIDE_ANOTHER, seed!.port, env)).ready).toBe('OK');
  },
);

function testProxy(startProxy: (ports: readonly number[]) => Promise<RedisProxy>): void {
  test('a replica is ready beside another', async () => {
    await using proxy = await startProxy([(await startOwnRedis()).port]);
    await expect.poll((await startPod(BESIDE_ANOTHER, proxy.port)).ready).toBe('OK');
  });
}

describeWithEnvoy("Envoy's Redis proxy", (envoy) =>
  testProxy((ports) => startEnvoyProxy(envoy, ports)),
);
describeWithTwemproxy('twemproxy', (program) =>
  testProxy((ports) => Twemproxy.start(program, ports)),
);
