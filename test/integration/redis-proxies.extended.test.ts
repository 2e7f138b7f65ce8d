/**
 * Checks that replicas share counters behind a sharding Redis proxy.
 * Cheaper tests are test/counters/redis/proxy/proxied-store.system.test.ts and
 * test/integration/detected-proxy.test.ts.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../config/support.ts';
import { startOwnRedis } from '../support/admin-replica.ts';
import { RlsClient } from '../support/clients/rls-client.ts';
import { startInProcessService } from '../support/in-process-service.ts';
import { describeWithEnvoy, describeWithTwemproxy } from '../support/programs.ts';
import { startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { startEnvoyProxy, Twemproxy } from '../support/redis/redis-proxies.ts';
import { type BaseService, type ServiceOptions, startService } from '../support/service.ts';

const LIMIT = 10;
const FILES = {
  'shop.yaml': `
domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: ${LIMIT} } }
  - { key: path, rate_limit: { unit: year, requests_per_unit: 1000 } }
`,
};
/** Enough users to put counters on every server. */
const USERS = ['ann', 'bob', 'cid', 'dee', 'eve', 'fay', 'gus', 'hal'];
const SERVERS = 3;
const RESTARTS = 5;

type Environment = Readonly<Record<string, string>>;

function buildOptions(env: Environment): ServiceOptions {
  return { files: FILES, env: { BACKEND_TYPE: 'redis', REDIS_TIMEOUT: '5s', ...env } };
}

/** Sends `times` requests per user across the services and counts those allowed. */
async function countAllowed(services: readonly BaseService[], times: number): Promise<number[]> {
  const clients = services.map(({ ports }) => new RlsClient(ports.grpc));
  const check = async (user: string, turn: number): Promise<boolean> => {
    const response = await (clients[turn % clients.length] as RlsClient).decide({
      domain: 'shop',
      descriptors: [
        { entries: [{ key: 'user', value: user }] },
        { entries: [{ key: 'path', value: '/' }] },
      ],
    });
    return response.overallCode === 'OK';
  };
  const counts = USERS.map(async (user) => {
    const turns = Array.from({ length: times }, (_, turn) => check(user, turn));
    return (await Promise.all(turns)).filter(Boolean).length;
  });
  const all = await Promise.all(counts);
  for (const client of clients) client[Symbol.dispose]();
  return all;
}

async function startShards(): Promise<number[]> {
  const servers = await Promise.all(Array.from({ length: SERVERS }, () => startOwnRedis()));
  return servers.map(({ port }) => port);
}

function repeatPerUser(count: number): number[] {
  return USERS.map(() => count);
}

describeWithEnvoy('behind redis_proxy of Envoy', (program) => {
  test('shares one limit across three services while one restarts repeatedly', async () => {
    await using proxy = await startEnvoyProxy(program, await startShards());
    const env = { REDIS_URL: `127.0.0.1:${proxy.port}`, REDIS_TYPE: 'PROXY' };
    await using one = await startService(buildOptions(env));
    await using two = await startInProcessService(buildOptions(env));
    let sum = repeatPerUser(0);
    for (let start = 0; start <= RESTARTS; start += 1) {
      await using three = await startInProcessService(buildOptions(env));
      const allowed = await countAllowed([one, two, three], 3);
      sum = sum.map((count, user) => count + (allowed[user] as number));
    }
    expect(sum).toEqual(repeatPerUser(LIMIT));
    expect(await one.metricSum('weir_degraded_charges_total')).toBe(0);
    expect(await one.metricSum('weir_breaker_closed')).toBe(3);
  });

  test('detects a cluster behind the proxy, and shares the keys of REDIS_TYPE=PROXY', async () => {
    await using cluster = await startClusterFixture({ hasReplicas: false });
    const ports = cluster.nodes().map(({ port }) => port);
    await using proxy = await startEnvoyProxy(program, ports, { isCluster: true });
    const env = { REDIS_URL: `127.0.0.1:${proxy.port}` };
    await using one = await startInProcessService(buildOptions(env));
    await using two = await startInProcessService(buildOptions({ ...env, REDIS_TYPE: 'PROXY' }));
    expect(await countAllowed([one, two], LIMIT + 4)).toEqual(repeatPerUser(LIMIT));
    expect(await one.metricSum('weir_degraded_charges_total')).toBe(0);
  });
});

describeWithTwemproxy('behind twemproxy', (program) => {
  test.each([
    ['exact keys', {}],
    ['envoyproxy/ratelimit keys', { KEY_FORMAT: 'reference' }],
  ])(
    'counts through a Unix socket without REDIS_TYPE, as envoyproxy/ratelimit does: %s',
    async (_, format) => {
      const socketPath = join(createLimitsDirectory(), 'ratelimit.sock');
      await using proxy = await Twemproxy.start(program, await startShards(), { socketPath });
      const env = {
        REDIS_SOCKET_TYPE: 'unix',
        REDIS_URL: socketPath,
        LOG_LEVEL: 'info',
        ...format,
      };
      await using logged = await startService(buildOptions(env));
      await using two = await startInProcessService(buildOptions(env));
      await using three = await startInProcessService(buildOptions(env));
      expect(await countAllowed([logged, two, three], LIMIT + 5)).toEqual(repeatPerUser(LIMIT));
      expect(logged.child.output).toContain(
        'redis proxy detected: several servers share this address',
      );
      expect(proxy.port).toBe(0);
    },
  );
});
