/**
 * Starts Weir as third-party gateways, charts and operators start envoyproxy/ratelimit, with limits from a ConfigMap or
 * xDS.
 */
import { credentials } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { RateLimitUnit } from '../../../src/gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import { readPem } from '../../protocol/tls/pems.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { startOneNodeCluster } from '../../support/redis/one-node-cluster.ts';
import { type RedisServer, startRedis } from '../../support/redis/redis-server.ts';
import { type StatsdServer, startStatsd } from '../../support/servers/statsd-server.ts';
import { CERTIFICATE_FILES, MTLS, startControlPlane } from './control-plane.ts';
import { ENVOY_AI_GATEWAY, ENVOY_GATEWAY, WITH_FILES } from './environments.ts';
import { Pod } from './pod.ts';

const TWO_A_YEAR = { unit: RateLimitUnit.YEAR, requestsPerUnit: 2 };
const LIMITS = `domain: shop
descriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 2 } }]
`;

let redis: RedisServer;
let cluster: Awaited<ReturnType<typeof startOneNodeCluster>>;
let statsd: StatsdServer;
beforeAll(async () => {
  redis = await startRedis();
  statsd = await startStatsd();
  cluster = await startOneNodeCluster();
});
afterAll(async () => {
  for (const server of [redis, cluster, statsd]) await server[Symbol.asyncDispose]();
});

type Entry = { key: string; value: string };

/** Returns the codes of three checks for one descriptor. */
async function checkThreeTimes(client: RlsClient, domain: string, entries: Entry[]) {
  using owned = client;
  return await owned.collectCodes({ domain, descriptors: [{ entries }] }, 3);
}
const TWO_PASS = ['OK', 'OK', 'OVER_LIMIT'];

test.each(Object.entries(WITH_FILES))(
  '%s: enforces limits from a ConfigMap',
  async (name, integrator) => {
    const { REDIS_TYPE, RUNTIME_SUBDIRECTORY, USE_STATSD } = integrator.env;
    const { port } = REDIS_TYPE === 'cluster' ? cluster : redis;
    const addresses = {
      REDIS_URL: `127.0.0.1:${port}`,
      // Keeps the integrators' counters separate.
      CACHE_KEY_PREFIX: `${name}:`,
      // Without an address, the default would reach whatever listens on this machine's port 8125.
      ...(USE_STATSD !== 'false' && {
        STATSD_HOST: '127.0.0.1',
        STATSD_PORT: String(statsd.port),
      }),
    };
    const files = { [`data/${RUNTIME_SUBDIRECTORY}/config/shop.yaml`]: LIMITS };
    await using pod = await Pod.start(integrator, addresses, files);
    const client = new RlsClient(pod.ports.grpc, 60_000);
    expect(await checkThreeTimes(client, 'shop', [{ key: 'user', value: 'ann' }])).toEqual(
      TWO_PASS,
    );
    expect((await pod.stop()).code).toBe(0);
  },
);

test('Envoy Gateway: uses TLS for xDS and gRPC, and applies its metrics mapping', async () => {
  const route = 'httproute/shop/checkout/rule/0/match/0/shop_example';
  const domain = 'edge/public/https';
  const rule = { key: 'rule-0-match-0', rateLimit: TWO_A_YEAR };
  const descriptors = [{ key: route, value: route, descriptors: [rule] }];
  const server = await startControlPlane([{ name: domain, domain, descriptors }], MTLS);
  const addresses = {
    REDIS_URL: `127.0.0.1:${redis.port}`,
    CONFIG_GRPC_XDS_SERVER_URL: `localhost:${server.port}`,
  };
  await using pod = await Pod.start(ENVOY_GATEWAY, addresses, {
    ...CERTIFICATE_FILES,
    'etc/statsd-exporter/conf.yaml': `mappings:
  - { match: ratelimit.service.rate_limit.*.*.*.total_hits, name: hits, labels: { domain: "$1", route: "$2" } }
`,
  });
  await expect.poll(() => server.requests.at(-1)?.versionInfo).toBe('1');
  const envoy = credentials.createSsl(readPem('ca'), readPem('envoy.key'), readPem('envoy'));
  const entries = [
    { key: route, value: route },
    { key: 'rule-0-match-0', value: 'ann' },
  ];
  const client = new RlsClient(pod.ports.grpc, 60_000, envoy);
  expect(await checkThreeTimes(client, domain, entries)).toEqual(TWO_PASS);
  expect(await pod.metrics()).toMatch(/^hits\{domain="edge\/public\/https",.*\} 3$/m);
});

test('Envoy AI Gateway: enforces the quotas of its policies', async () => {
  const backend = { key: 'backend_name', value: 'default/openai' };
  const model = { key: 'model_name_override', value: 'large' };
  const rule = { key: 'rule-0-x-tenant|red-match-0', value: 'rule-0-x-tenant|red-match-0' };
  const domain = 'ai-gateway-quota';
  const quota = { ...rule, rateLimit: TWO_A_YEAR, quotaMode: true };
  const descriptors = [{ ...backend, descriptors: [{ ...model, descriptors: [quota] }] }];
  const server = await startControlPlane([{ name: domain, domain, descriptors }]);
  const addresses = {
    REDIS_URL: `127.0.0.1:${redis.port}`,
    CONFIG_GRPC_XDS_SERVER_URL: `127.0.0.1:${server.port}`,
  };
  await using pod = await Pod.start(ENVOY_AI_GATEWAY, addresses, {});
  await expect.poll(() => server.requests.at(-1)?.versionInfo).toBe('1');
  expect(server.requests[0]?.node?.id).toBe('envoy-ai-gateway-ratelimit');
  const client = new RlsClient(pod.ports.grpc, 60_000);
  expect(await checkThreeTimes(client, domain, [backend, model, rule])).toEqual(TWO_PASS);
});
