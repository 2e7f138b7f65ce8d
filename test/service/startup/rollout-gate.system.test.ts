/** The cases of rollout-gate.test.ts that need worker processes or a Redis proxy. */
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { freePort } from '../../support/free-ports.ts';
import { startInProcessService } from '../../support/in-process-service.ts';
import { describeWithEnvoy, describeWithTwemproxy } from '../../support/programs.ts';
import { type RedisProxy, startEnvoyProxy, Twemproxy } from '../../support/redis/redis-proxies.ts';
import { startService } from '../../support/service.ts';

const PLANS = `domain: shop
descriptors: [{ key: customer, rate_limit: { unit: year, requests_per_unit: 10, plans: { pro: 1000 } } }]`;

test('a replica with workers waits for valid files and for the records, and then stays ready', async () => {
  const redisPort = await freePort();
  const files = { 'shop.yaml': PLANS, 'empty.yaml': '' };
  await using service = await startService({ files, redisPort, env: { WORKERS: '2' } });
  using client = new RlsClient(service.ports.grpc);
  const getReadiness = () => service.get('http', '/ready');
  expect(await getReadiness()).toMatch(/empty\.yaml is invalid/);
  expect(await client.health('ratelimit')).toBe('SERVING');

  service.write('empty.yaml', null);
  await expect.poll(getReadiness).toMatch(/^the customer records have not loaded/);
  expect(await client.health('ratelimit')).toBe('SERVING');

  const redis = await startOwnRedis(redisPort);
  await expect.poll(getReadiness).toBe('OK');

  await redis.kill();
  service.write('empty.yaml', '');
  await service.waitForMetric('weir_limits_problems', 1);
  expect(await getReadiness()).toBe('OK');
});

function testProxy(startProxy: (ports: readonly number[]) => Promise<RedisProxy>): void {
  test.each(['with', 'without'])('a replica with plans is ready %s an admin port', async (word) => {
    await using proxy = await startProxy([(await startOwnRedis()).port]);
    await using service = await startInProcessService({
      files: { 'shop.yaml': PLANS },
      redisPort: proxy.port,
      env: { ADMIN_PORT: word === 'with' ? String(await freePort()) : '' },
    });
    await expect.poll(() => service.get('http', '/ready')).toBe('OK');
  });
}

describeWithEnvoy("Envoy's Redis proxy", (envoy) =>
  testProxy((ports) => startEnvoyProxy(envoy, ports)),
);
describeWithTwemproxy('twemproxy', (program) =>
  testProxy((ports) => Twemproxy.start(program, ports)),
);
