/**
 * Real replicas reach one verdict from their shared history, and record an edit once, on each kind of Redis
 * deployment.
 * Cheaper tests are test/admin/judge/traffic-history.test.ts and test/monitoring/situations/situations.system.test.ts.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { COUNTING_RULES } from '../support/docs/redis-user.ts';
import { describeWithEnvoy, describeWithReleased, PREVIOUS_RELEASE } from '../support/programs.ts';
import { startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { startEnvoyProxy } from '../support/redis/redis-proxies.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { buildLimits, PAIR, type RealFleet, readSettledEdits, startFleet } from './real-fleet.ts';

const site = (amount: number) => buildLimits(amount, 'key: site, value: secret');
const SHOP = { limits: site(5000), replicas: PAIR };
const HARM = /weir_problem\{kind="mass_rejections".* 1$/;

const folder = mkdtempSync(join(tmpdir(), 'weir-'));
afterAll(() => rmSync(folder, { recursive: true }));

function writeTemporary(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

/** With 20 requests, neither replica rejects enough for a verdict of its own. */
async function expectHarm(fleet: RealFleet, requests = 20): Promise<void> {
  await fleet.edit(site(1));
  await fleet.awaitMetric(/weir_rule_change_timestamp_seconds\{/);
  for (const { send } of fleet.replicas) await send('site=secret', requests);
  await fleet.awaitMetric(HARM);
}

async function expectSharing(fleet: RealFleet): Promise<void> {
  await expectHarm(fleet);
  expect(await readSettledEdits(fleet, site)).toEqual(['1/year (was 5000/year)']);
}

// Most of each test is a wait for the next check for problems.
describe('replicas', { concurrent: true }, () => {
  test('on a cluster, where a rollout is an edit too', async () => {
    await using cluster = await startClusterFixture({ hasReplicas: false });
    const env = { REDIS_TYPE: 'CLUSTER', REDIS_URL: cluster.nodes()[0]?.address ?? '' };
    await using fleet = await startFleet({ ...SHOP, env });
    await expectSharing(fleet);
    await fleet.start({ limits: site(7) });
    await fleet.a.awaitOutput('weir history', /7\/year \(was 901\/year\)/);
  });

  describeWithEnvoy("behind Envoy's Redis proxy", (envoy) => {
    test.each([{ REDIS_TYPE: 'proxy' }, {}])('with two servers: %j', async (env) => {
      await using first = await startRedis();
      await using second = await startRedis();
      await using proxy = await startEnvoyProxy(envoy, [first.port, second.port]);
      await using fleet = await startFleet({ ...SHOP, redisPort: proxy.port, env });
      await expectSharing(fleet);
    });
  });

  test('with workers, hashed values and a user that can only count', async () => {
    const env = {
      REDIS_AUTH: 'weir:password',
      CACHE_KEY_PREFIX: 'weir:',
      WORKERS: '2',
      ADMIN_PORT: '',
      VALUE_HASH_KEY_FILE: writeTemporary('key', '0123456789abcdef'),
    };
    await using fleet = await startFleet({ ...SHOP, env, replicas: [] });
    await fleet.redis.call('ACL', 'SETUSER', 'weir', ...COUNTING_RULES);
    fleet.replicas.push(await fleet.start(), await fleet.start());
    await expectHarm(fleet);
    const keys = await fleet.redis.keys('weir:weir:traffic:*');
    // The limit and the domain each have a history and an index.
    expect([keys.length, keys.join().includes('secret')]).toEqual([4, false]);
  });

  test('keep the verdict through a frozen Redis, and a new pod has it after one request', async () => {
    await using fleet = await startFleet({ limits: SHOP.limits, env: { ADMIN_PORT: '' } });
    const { a: old, server } = fleet;
    await expectHarm(fleet, 40);
    const next = await fleet.start();
    await next.edit(site(1));
    server.freeze();
    await old.send('site=secret', 2);
    await old.awaitMetric(/weir_problem\{kind="fallback".* 1$/);
    await old.awaitMetric(HARM);
    server.thaw();
    await old.child?.stop('SIGTERM');
    await next.send('site=secret');
    await next.awaitMetric(HARM);
  });

  test('report an import that blocks most customers until the printed command undoes it', async () => {
    const limits = buildLimits('5, plans: { pro: 9000 }', 'key: customer');
    await using fleet = await startFleet({ limits, replicas: PAIR });
    const { a, b } = fleet;
    for (const blocked of [0, 16]) {
      const rows = Array.from({ length: 20 }, (_, n) => `c${n},pro,${n < blocked}`);
      const path = writeTemporary('customers.csv', ['Customer,Plan,Blocked', ...rows].join('\n'));
      expect(await a.run(`weir customer import shop ${path} --reason sync`)).toMatch(/^0\n/);
    }
    for (let n = 0; n < 5; n++) await a.send('customer=c#', 20);
    const status = await b.awaitStatus(
      /^1\n.*customers are blocked. An import at .* blocks 16 customers/s,
    );
    expect(await a.run(/weir customer undo .*/.exec(status)?.[0] ?? '')).toMatch(/^0\n/);
    expect(await a.send('customer=c0', 400)).toBe(400);
    await b.awaitStatus(/^0\n/);
  });

  describeWithReleased(PREVIOUS_RELEASE, 'side by side', (main) => {
    test('both report the harm', async () => {
      await using fleet = await startFleet({ ...SHOP, replicas: [{ main }, {}] });
      await expectHarm(fleet, 200);
    });
  });
});
