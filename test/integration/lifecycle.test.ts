/** Tests startup, startup failures and shutdown. */

import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, test } from 'vitest';
import { until } from '../support/child.ts';
import { RlsClient } from '../support/clients/rls-client.ts';
import { Gate } from '../support/gate.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { freeServicePorts, isListening, spawnService, startService } from '../support/service.ts';
import { expectFasterThan } from '../support/timing.ts';

const FILES = {
  'shop.yaml': `
domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 100 } }
`,
};
const REQUEST = {
  domain: 'shop',
  descriptors: [{ entries: [{ key: 'user', value: 'ann' }] }],
};
const STOPPED = { code: 0, signal: null };
const LISTENERS = ['native', 'grpc-js'] as const;

test('logs ephemeral ports, ignores SIGUSR1 and survives a closed log pipe', async () => {
  const ports = { ...(await freeServicePorts()), http: 0, debug: 0 };
  await using service = await spawnService({ files: FILES, ports });
  const waitForPort = (listener: string): Promise<string> =>
    until(
      () => new RegExp(`listener=${listener} port=(\\d+)`).exec(service.child.output)?.[1] ?? '',
      Boolean,
    );
  const healthUrl = `http://127.0.0.1:${await waitForPort('HTTP')}/healthcheck`;
  expect((await fetch(healthUrl)).status).toBe(200);
  expect(await waitForPort('debug')).not.toBe('0');
  await expect.poll(() => service.child.output).toContain('weir serves');

  // By default, Node would start its debugger and log that.
  service.child.signal('SIGUSR1');
  expect((await fetch(healthUrl)).status).toBe(200);
  expect(service.child.output).not.toContain('Debugger');

  service.child.closeLog();
  // Each failed load writes a log line.
  for (let errors = 1; errors <= 3; errors++) {
    service.write('shop.yaml', `domain: shop\n${'x: 1\n'.repeat(errors)}`);
    await until(
      () => service.metric('ratelimit_service_config_load_error'),
      (count) => count >= errors,
    );
  }
  expect(await service.stop('SIGINT')).toEqual(STOPPED);
});

test.each(LISTENERS)(
  'reports NOT_SERVING while draining and completes calls in flight (%s)',
  async (listener) => {
    await using redis = await startRedis();
    await using gate = await Gate.open(redis.port);
    // The checks below must finish within the drain delay.
    const env = { DRAIN_DELAY: '4s', REDIS_TIMEOUT: '60s', GRPC_LISTENER: listener };
    await using service = await startService({ files: FILES, redisPort: gate.port, env });
    using client = new RlsClient(service.ports.grpc, 60_000);
    const seen: (string | null)[] = [];
    client.watchHealth('ratelimit', (status) => seen.push(status));
    await expect.poll(() => seen[0]).toBe('SERVING');
    expect(await client.health('')).toBe('SERVING');

    service.child.signal('SIGTERM');
    await expect.poll(() => seen[1]).toBeDefined();
    expect(seen).toEqual(['SERVING', 'NOT_SERVING']);
    expect(await client.health('')).toBe('NOT_SERVING');
    const health = await fetch(`http://127.0.0.1:${service.ports.http}/healthcheck`);
    expect(health.status).toBe(500);
    // New calls are still served during DRAIN_DELAY.
    expect(await client.shouldRateLimit(REQUEST)).toHaveProperty('response.overallCode', 'OK');

    const charged = gate.hold();
    const answer = client.shouldRateLimit(REQUEST);
    await charged;
    await expect.poll(() => isListening(service.ports.grpc)).toBe(false);
    gate.release();
    expect(await answer).toHaveProperty('response.statuses.0.limitRemaining', 98);
    expect(await service.child.exited).toEqual(STOPPED);
  },
);

test.each([
  ['exits immediately', {}, { code: 1, signal: null }],
  ['is ignored if npm may have repeated the first', { npm_lifecycle_event: 'start' }, STOPPED],
])('a second signal %s', async (_, env, exit) => {
  await using service = await startService({ files: FILES, env: { ...env, DRAIN_DELAY: '2s' } });
  // The signals differ, because the kernel merges equal ones.
  service.child.signal('SIGINT');
  expect(await service.stop('SIGTERM')).toEqual(exit);
});

test('a draining replica leaves the list, but still sends its hits during an outage', async () => {
  await using redis = await startRedis();
  const options = { files: FILES, redisPort: redis.port, env: { DRAIN_DELAY: '1h' } };
  await using staying = await startService(options);
  await using draining = await startService(options);
  for (const replica of [staying, draining])
    await replica.waitForMetric('weir_local_share_replicas', 2);

  draining.child.signal('SIGTERM');
  await staying.waitForMetric('weir_local_share_replicas', 1);
  // WeirCountersSplit would otherwise expect the others to count this replica.
  expect(await draining.get('metrics', '/metrics')).not.toMatch(/^weir_store_replicas /m);

  await redis.kill();
  expect(await draining.check('shop', { user: 'ann' }, 99)).toBe(200);
  await draining.waitForMetric('weir_sibling_batches_total{outcome="delivered"}', 1);
  expect(await staying.check('shop', { user: 'ann' })).toBe(200);
  expect(await staying.check('shop', { user: 'ann' })).toBe(429);
});

test('logs why a shutdown waits for Redis, and then obeys a second signal even under npm', async () => {
  await using redis = await startRedis();
  const env = { npm_lifecycle_event: 'start' };
  await using service = await startService({ files: FILES, redisPort: redis.port, env });
  await redis.kill();
  await service.waitForMetric('weir_store_healthy{store="redis"}', 0);
  expect(await service.check('shop', { user: 'ann' })).toBe(200);
  service.child.signal('SIGINT');
  await expect
    .poll(() => service.child.output)
    .toMatch(/waiting to write pending hits .* a second signal .* remainingMs=\d+/);
  expect(await service.stop('SIGINT')).toEqual({ code: 1, signal: null });
});

test('cuts a hanging call after DRAIN_TIMEOUT and exits', async () => {
  await using redis = await startRedis();
  await using gate = await Gate.open(redis.port);
  const env = { REDIS_TIMEOUT: '60s', DRAIN_TIMEOUT: '500ms' };
  await using service = await startService({ files: FILES, redisPort: gate.port, env });
  using client = new RlsClient(service.ports.grpc, 20_000);
  const charged = gate.hold();
  const answer = client.shouldRateLimit(REQUEST);
  await charged;
  const stopped = performance.now();
  expect(await service.stop()).toEqual(STOPPED);
  expectFasterThan(performance.now() - stopped, 10_000);
  expect(await answer).toHaveProperty('error');
});

test('exits with 2 and names every invalid setting', async () => {
  const env = {
    NEAR_LIMIT_RATIO: '7',
    GRPC_MAX_CONNECTION_AGE: 'soon',
    MERGE_DOMAIN_CONFIG: 'maybe',
  };
  await using service = await spawnService({ files: FILES, env });
  expect(await service.child.exited).toEqual({ code: 2, signal: null });
  for (const [name, value] of Object.entries(env)) {
    expect(service.child.output).toContain(name);
    expect(service.child.output).toContain(value);
  }
});

test.each([
  ['grpc', '1'],
  ['grpc', '2'],
  ['http', '1'],
  ['debug', '1'],
  ['metrics', '1'],
] as const)(
  'exits with 1 and names the %s port if it is in use, with WORKERS=%s',
  async (name, WORKERS) => {
    const ports = await freeServicePorts();
    await using taken = createServer();
    await once(taken.listen(ports[name], '127.0.0.1'), 'listening');
    await using redis = WORKERS === '1' ? null : await startRedis();
    await using service = await spawnService({
      files: FILES,
      ports,
      redisPort: redis?.port,
      env: { WORKERS },
    });
    expect(await service.child.exited).toEqual({ code: 1, signal: null });
    expect(service.child.output).toContain(`${ports[name]} is already in use`);
    expect(service.child.output).not.toMatch(/^\s+at /m);
  },
);

test('exits with 0 when stopped while waiting for Redis', async () => {
  const { grpc: closedPort } = await freeServicePorts();
  await using service = await spawnService({ files: FILES, redisPort: closedPort });
  await expect.poll(() => service.child.output).toContain('redis failed');
  service.child.signal('SIGTERM');
  expect(await service.child.exited).toEqual(STOPPED);
  expect(await isListening(service.ports.grpc)).toBe(false);
});

test('reports ignored settings at any log level and serves no metrics with DISABLE_STATS', async () => {
  const env = { REDIS_POOL_SIZE: '20', LOG_LEVEL: 'error', DISABLE_STATS: 'true' };
  await using service = await startService({ files: FILES, env });
  expect(service.child.output).toContain('REDIS_POOL_SIZE');
  const page = await fetch(`http://127.0.0.1:${service.ports.debug}/metrics`);
  expect(page.status).toBe(404);
  expect(await service.stop('SIGHUP')).toEqual(STOPPED);
});
