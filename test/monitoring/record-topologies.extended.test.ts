/** Each edit is one entry in the history and one line in each replica's log, however the service is deployed. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { RateLimitUnit } from '../../src/gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import { ControlPlane } from '../config/xds/control-plane.ts';
import { runAdminCli, startAdminReplica, startOwnRedis } from '../support/admin-replica.ts';
import { freePort } from '../support/free-ports.ts';
import { describeWithEnvoy } from '../support/programs.ts';
import { startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { startEnvoyProxy } from '../support/redis/redis-proxies.ts';
import { startService } from '../support/service.ts';

type Replica = Awaited<ReturnType<typeof startAdminReplica>>;
type Options = Omit<Parameters<typeof startAdminReplica>[0], 'files'>;

const buildLimits = (requests: number): string =>
  `domain: shop\ndescriptors: [{ key: user, rate_limit: { unit: day, requests_per_unit: ${requests} } }]`;
const files = { 'shop.yaml': buildLimits(100) };
const startPair = (options: Options) =>
  Promise.all([startAdminReplica({ files, ...options }), startAdminReplica({ files, ...options })]);

/** Returns the edits, newest first. */
async function readHistory({ weir }: Pick<Replica, 'weir'>): Promise<string[]> {
  return (await weir('history')).join('\n').match(/\d+\/day \(was .+?\)/g) ?? [];
}

async function waitForLimit(replicas: readonly Replica[], requests: number): Promise<void> {
  for (const { metrics } of replicas)
    await expect.poll(metrics).toMatch(new RegExp(`^weir_rule_limit.* ${requests}$`, 'm'));
}

async function edit(replicas: readonly Replica[], requests: number): Promise<void> {
  for (const { directory } of replicas)
    writeFileSync(join(directory, 'shop.yaml'), buildLimits(requests));
  await waitForLimit(replicas, requests);
}

/** Each replica then makes an edit of its own. Once that is listed, the replica cannot add a duplicate of an earlier one. */
async function expectEdits([a, b]: readonly [Replica, Replica], ...edits: string[]): Promise<void> {
  for (const [index, replica] of [a, b].entries()) {
    await edit([replica], index + 1);
    await expect.poll(() => readHistory(replica)).toContain(`${index + 1}/day (was 50/day)`);
  }
  expect((await readHistory(b)).filter((text) => !text.includes('was 50'))).toEqual(edits);
}

test('without Redis or ADMIN_PORT, the log has one line', async () => {
  await using service = await startService({ files });
  for (const requests of [50, 20]) {
    service.write('shop.yaml', buildLimits(requests));
    await expect.poll(() => service.child.output).toContain(`${requests}/day (was`);
  }
  await service.stop();
  expect(service.child.output.match(/msg="limits changed".*/g)).toEqual([
    expect.stringContaining('shop user: 50/day (was 100/day), 2 times lower'),
    expect.stringContaining('shop user: 20/day (was 50/day)'),
  ]);
});

test('with workers, the history has one entry and the log one line', async () => {
  const { port: redisPort } = await startOwnRedis();
  const env = { WORKERS: '2', ADMIN_PORT: String(await freePort()) };
  await using service = await startService({ files, redisPort, env });
  const weir = (...args: string[]) => runAdminCli({ ADMIN_PORT: env.ADMIN_PORT }, args);
  service.write('shop.yaml', buildLimits(50));
  await expect.poll(() => readHistory({ weir })).toHaveLength(1);
  service.write('shop.yaml', buildLimits(20));
  await expect
    .poll(() => readHistory({ weir }))
    .toEqual(['20/day (was 50/day)', '50/day (was 100/day)']);
  await service.stop();
  expect(service.child.output.match(/msg="limits changed"/g)).toHaveLength(2);
});

test('an edit through xDS is one entry, and the first or a repeated response is none', async () => {
  using server = new ControlPlane();
  await server.listen(0);
  const publish = (requestsPerUnit: number) => {
    const rule = { key: 'user', rateLimit: { unit: RateLimitUnit.DAY, requestsPerUnit } };
    server.set([{ name: 'shop', domain: 'shop', descriptors: [rule] }]);
  };
  const env = {
    CONFIG_TYPE: 'GRPC_XDS_SOTW',
    CONFIG_GRPC_XDS_SERVER_URL: `127.0.0.1:${server.port}`,
  };
  const pair = await startPair({ redisPort: (await startOwnRedis()).port, env });
  for (const requests of [100, 50, 50, 20]) {
    publish(requests);
    await waitForLimit(pair, requests);
  }
  for (const replica of pair)
    await expect
      .poll(() => readHistory(replica))
      .toEqual(['20/day (was 50/day)', '50/day (was 100/day)']);
});

test('in a Redis Cluster, an edit is one entry, and so is a rollout', async () => {
  const fixture = await startClusterFixture();
  onTestFinished(() => fixture[Symbol.asyncDispose]());
  await fixture.tolerateDelays();
  const env = {
    REDIS_TYPE: 'cluster',
    REDIS_URL: (await fixture.primaries()).map(({ address }) => address).join(),
    REDIS_TIMEOUT: '5s',
  };
  const pair = await startPair({ env });
  await edit(pair, 50);
  await expectEdits(pair, '50/day (was 100/day)');
  await startAdminReplica({ files: { 'shop.yaml': buildLimits(7) }, env });
  await expect.poll(() => readHistory(pair[0])).toContain('7/day (was 2/day)');
});

test.each(['before', 'after'])(
  'the edits during an outage from %s the start are one entry each',
  async (when) => {
    const redis = await startOwnRedis();
    if (when === 'before') await redis.kill();
    const pair = await startPair({ redisPort: redis.port });
    if (when === 'after') await redis.kill();
    await edit(pair, 70);
    await edit(pair, 50);
    await startOwnRedis(redis.port);
    await expectEdits(pair, '50/day (was 70/day)', '70/day (was 100/day)');
  },
);

describeWithEnvoy("behind Envoy's Redis proxy", (envoyPath) => {
  test.each([{ REDIS_TYPE: 'proxy' }, {}])('an edit is one entry: %j', async (env) => {
    const servers = await Promise.all([startOwnRedis(), startOwnRedis()]);
    const proxy = await startEnvoyProxy(
      envoyPath,
      servers.map(({ port }) => port),
    );
    onTestFinished(() => proxy[Symbol.asyncDispose]());
    const pair = await startPair({ redisPort: proxy.port, env });
    await edit(pair, 50);
    await expectEdits(pair, '50/day (was 100/day)');
    for (const replica of pair)
      expect(await readHistory(replica)).toContain('50/day (was 100/day)');
  });
});
