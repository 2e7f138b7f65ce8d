/** Two replicas without REDIS_TYPE behave behind a sharding proxy as they do with REDIS_TYPE=PROXY. */

import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { runAdminCli, startAdminReplica, startOwnRedis } from '../support/admin-replica.ts';
import { freePort } from '../support/free-ports.ts';
import { describeWithEnvoy, describeWithTwemproxy } from '../support/programs.ts';
import { startOneNodeCluster } from '../support/redis/one-node-cluster.ts';
import { type RedisProxy, startEnvoyProxy, Twemproxy } from '../support/redis/redis-proxies.ts';
import { startService } from '../support/service.ts';
import { until } from '../support/waiting.ts';

const files = {
  'shop.yaml': `domain: shop
descriptors:
  - key: user
    rate_limit: { name: daily, unit: day, requests_per_unit: 10, plans: { pro: 20 }, keep_periods: 2 }
`,
};
const BLOCK = ['customer', 'block', 'shop', 'user=bad', '--reason', 'x'];
const REFUSAL = [1, expect.stringContaining('require a direct connection to Redis (no proxy)')];

type Replica = Awaited<ReturnType<typeof startAdminReplica>>;
type StartProxy = (serverPorts: number[]) => Promise<RedisProxy>;

async function startShards(startProxy: StartProxy): Promise<number> {
  const servers = await Promise.all([startOwnRedis(), startOwnRedis(), startOwnRedis()]);
  const proxy = await startProxy(servers.map(({ port }) => port));
  onTestFinished(() => proxy[Symbol.asyncDispose]());
  return proxy.port;
}

async function expectProxyBehavior(a: Replica, b: Replica): Promise<void> {
  for (const { weir } of [a, b]) {
    expect(await weir(...BLOCK)).toEqual(REFUSAL);
    expect(await weir('customer', 'list', 'shop')).toEqual(REFUSAL);
    expect(await weir('usage', 'shop', '--limit', 'daily')).toEqual([
      1,
      expect.stringContaining('a Redis proxy cannot list keys'),
    ]);
  }
}

function defineTests(startProxy: StartProxy): void {
  test('customer commands are refused, the status is healthy, and counts are shared', async () => {
    const redisPort = await startShards(startProxy);
    const options = { files, redisPort };
    const [a, b] = [await startAdminReplica(options), await startAdminReplica(options)];
    await expectProxyBehavior(a, b);
    const statuses: number[] = [];
    for (let turn = 0; turn < 12; turn++)
      statuses.push(await (turn % 2 === 0 ? a : b).check('user', 'x'));
    expect(statuses.filter((status) => status === 200)).toHaveLength(10);
    for (const [code, ...lines] of await Promise.all([a.weir('status'), b.weir('status')]))
      expect(code, lines.join('\n')).toBe(0);
  });

  test('a proxy that is unavailable at startup is detected later', async () => {
    const [proxyPort, redisPort] = [await startShards(startProxy), await freePort()];
    const options = { files, redisPort };
    const [a, b] = [await startAdminReplica(options), await startAdminReplica(options)];
    const relay = createServer((socket) => {
      const upstream = connect(proxyPort, '127.0.0.1');
      for (const [from, to] of [
        [socket, upstream],
        [upstream, socket],
      ] as const)
        from.on('error', () => to.destroy()).pipe(to);
    });
    onTestFinished(() => void relay.close());
    await once(relay.listen(redisPort, '127.0.0.1'), 'listening');
    for (const { weir } of [a, b])
      await expect.poll(() => weir('customer', 'list', 'shop')).toEqual(REFUSAL);
    await expectProxyBehavior(a, b);
    expect(await a.metrics()).not.toMatch(/^weir_replication_problem.* 1$/m);
    // Detection closed the usage recorder, so a credit lowers only the counter.
    const credit = ['counter', 'credit', 'shop', 'user=x', '--hits', '1', '--reason', 'x'];
    const [, ...effects] = await until(
      () => a.weir(...credit),
      ([code]) => code === 0,
    );
    expect(effects.join('\n')).toContain('0 of 10 used');
    expect(effects.join('\n')).not.toContain('weir usage shows');
  });
}

describeWithEnvoy('behind Envoy', (program) =>
  defineTests((ports) => startEnvoyProxy(program, ports)),
);

describeWithTwemproxy('behind twemproxy', (program) => {
  const startProxy: StartProxy = (ports) => Twemproxy.start(program, ports);
  defineTests(startProxy);

  test('the supervisor of several workers detects the proxy too', async () => {
    const ADMIN_PORT = String(await freePort());
    const REDIS_URL = `127.0.0.1:${await startShards(startProxy)}`;
    await using service = await startService({
      files,
      env: { BACKEND_TYPE: 'redis', REDIS_URL, ADMIN_PORT, WORKERS: '2' },
    });
    await expect.poll(() => service.child.output).toContain('weir serves');
    expect(await runAdminCli({ ADMIN_PORT }, BLOCK)).toEqual(REFUSAL);
  });
});

test('behind a proxy that enforces hash slots, blocks reach both replicas, and events are written', async () => {
  const server = await startOneNodeCluster();
  onTestFinished(() => server[Symbol.asyncDispose]());
  const env = { EVENTS_STREAM: 'events', REDIS_URL: `127.0.0.1:${server.port}` };
  const options = { files, redisPort: server.port, env };
  const [a, b] = [await startAdminReplica(options), await startAdminReplica(options)];
  expect((await a.weir(...BLOCK))[0]).toBe(0);
  await expect.poll(() => b.check('user', 'bad', 0)).toBe(429);
  expect((await runAdminCli(env, ['events'])).join()).toContain('service-started');
});
