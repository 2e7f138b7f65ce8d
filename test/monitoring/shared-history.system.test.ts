/** Real replicas reach one verdict from their shared history, on each kind of Redis deployment. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { startOwnRedis } from '../support/admin-replica.ts';
import { parseCommand } from '../support/docs/commands.ts';
import { describeWithEnvoy, describeWithReleased, PREVIOUS_RELEASE } from '../support/programs.ts';
import { startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { startEnvoyProxy } from '../support/redis/redis-proxies.ts';
import { formatRequest, startReplica, startReplicaPair } from '../support/replica-pair.ts';
import { type Service, ServiceDirectory, startService } from '../support/service.ts';

const POLLING = { interval: 500, timeout: 60_000 };
const buildLimits = (requests: number): string =>
  `domain: shop\ndescriptors: [{ key: site, value: secret, rate_limit: { unit: year, requests_per_unit: ${requests} } }]`;

async function start(env: Record<string, string>, main?: string): Promise<Service> {
  const files = { 'shop.yaml': buildLimits(5000) };
  const service = await startService({
    files,
    main,
    env: { BACKEND_TYPE: 'redis', REDIS_TIMEOUT: '5s', ...env },
  });
  onTestFinished(() => service[Symbol.asyncDispose]());
  return service;
}

async function cut(services: readonly Service[]): Promise<void> {
  for (const service of services) service.write('shop.yaml', buildLimits(1));
  for (const service of services)
    await expect
      .poll(() => service.metricSum('weir_rule_change_timestamp_seconds'), POLLING)
      .not.toBe(0);
}

async function send({ ports }: Service, times: number): Promise<void> {
  const request = { method: 'POST', body: formatRequest('shop', 'site=secret') };
  for (let n = 0; n < times; n++)
    await (await fetch(`http://127.0.0.1:${ports.http}/json`, request)).text();
}

async function expectHarm(service: Service): Promise<void> {
  await expect.poll(() => service.metricSum('weir_problem', 'mass_rejections'), POLLING).toBe(1);
}

/** Neither replica rejects enough requests for a verdict of its own. */
async function expectSharedVerdict(env: Record<string, string>): Promise<void> {
  const services = await Promise.all([start(env), start(env)]);
  await cut(services);
  for (const service of services) await send(service, 20);
  for (const service of services) await expectHarm(service);
}

async function startWithClient() {
  const server = await startOwnRedis();
  const redis = new Redis(server.port, '127.0.0.1');
  onTestFinished(() => redis.disconnect());
  return { server, redis, REDIS_URL: `127.0.0.1:${server.port}` };
}

test('on a cluster', async () => {
  const fixture = await startClusterFixture();
  onTestFinished(async () => fixture[Symbol.asyncDispose]());
  await expectSharedVerdict({
    REDIS_TYPE: 'CLUSTER',
    REDIS_URL: fixture.nodes()[0]?.address ?? '',
  });
});

describeWithEnvoy('behind a proxy', (envoy) => {
  test('with two servers', async () => {
    const ports = [(await startOwnRedis()).port, (await startOwnRedis()).port];
    const proxy = await startEnvoyProxy(envoy, ports);
    onTestFinished(async () => proxy[Symbol.asyncDispose]());
    await expectSharedVerdict({ REDIS_URL: `127.0.0.1:${proxy.port}` });
  });
});

test('with workers, hashed values and the documented ACL', async () => {
  const { redis, REDIS_URL } = await startWithClient();
  const page = readFileSync(new URL('../../docs/guides/redis.md', import.meta.url), 'utf8');
  const [, acl = ''] = /^ACL (SETUSER .*\+evalsha.*)$/m.exec(page) ?? [];
  await redis.call('ACL', ...acl.split(' '));
  const directory = new ServiceDirectory();
  onTestFinished(() => directory.remove());
  const VALUE_HASH_KEY_FILE = join(directory.root, 'key');
  writeFileSync(VALUE_HASH_KEY_FILE, '0123456789abcdef');
  const access = { REDIS_URL, REDIS_AUTH: 'weir:password', CACHE_KEY_PREFIX: 'weir:' };
  await expectSharedVerdict({ ...access, WORKERS: '2', VALUE_HASH_KEY_FILE });
  const keys = await redis.keys('weir:weir:traffic:*');
  expect([keys.length, keys.join().includes('secret')]).toEqual([2, false]);
});

test('the verdict outlasts a frozen Redis, and a new pod has it after one request', async () => {
  const { server, REDIS_URL } = await startWithClient();
  const old = await start({ REDIS_URL });
  await cut([old]);
  await send(old, 40);
  await expectHarm(old);
  const next = await start({ REDIS_URL });
  next.write('shop.yaml', buildLimits(1));
  await expect.poll(() => next.metricSum('weir_rule_limit'), POLLING).toBe(1);
  server.freeze();
  await send(old, 1);
  await expect.poll(() => old.metricSum('weir_problem', '"fallback"'), POLLING).toBe(1);
  await expectHarm(old);
  server.thaw();
  await old.stop();
  await send(next, 1);
  await expectHarm(next);
});

test('an import that blocks most customers is a problem until the printed command undoes it', async () => {
  const limits = `domain: shop\ndescriptors: [{ key: customer, rate_limit: { unit: year, requests_per_unit: 5, plans: { pro: 9000 } } }]`;
  const { a, b } = await startReplicaPair(limits);
  const directory = new ServiceDirectory();
  onTestFinished(() => directory.remove());
  const customers = Array.from({ length: 20 }, (_, n) => `c${n}`);
  const importTable = async (blocked: number) => {
    const rows = customers.map((name, n) => `${name},pro,${n < blocked}`);
    const path = join(directory.root, 'customers.csv');
    writeFileSync(path, ['Customer,Plan,Blocked', ...rows].join('\n'));
    expect((await a.weir('customer', 'import', 'shop', path, '--reason', 'sync'))[0]).toBe(0);
  };
  const sendAll = async () => {
    for (const name of customers) await a.allowed(`customer=${name}`, 5);
  };
  const readStatus = async () => (await b.weir('status')).join('\n');
  await importTable(0);
  await importTable(16);
  await sendAll();
  await expect
    .poll(readStatus, POLLING)
    .toMatch(/^1\n.*customers are blocked. The last change is an import/s);
  const [command = ''] = /weir customer undo .*/.exec(await readStatus()) ?? [];
  expect((await a.weir(...parseCommand(command).args))[0]).toBe(0);
  expect(await a.allowed('customer=c0', 400)).toBe(400);
  await expect.poll(readStatus, POLLING).toMatch(/^0\n/);
});

test('without Redis, the history is in memory', async () => {
  const replica = await startReplica(buildLimits(5000));
  writeFileSync(join(replica.directory, 'limits.yaml'), buildLimits(1));
  await expect.poll(replica.metrics).toMatch(/^weir_rule_limit.* 1$/m);
  await replica.allowed('site=secret', 40);
  await expect.poll(replica.metrics, POLLING).toMatch(/^weir_rule_tolerated_loss.* 0$/m);
  expect(await replica.metrics()).toContain('verdict="harm"');
});

describeWithReleased(PREVIOUS_RELEASE, 'side by side', (main) => {
  test('both releases report the harm', async () => {
    const { REDIS_URL } = await startWithClient();
    const services = await Promise.all([start({ REDIS_URL }, main), start({ REDIS_URL })]);
    await cut(services);
    for (const service of services) await send(service, 200);
    for (const service of services) await expectHarm(service);
  });
});
