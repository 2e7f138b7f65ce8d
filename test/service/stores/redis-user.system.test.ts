/** Follows docs/guides/redis.md on Sentinel and on a cluster, with only its printed blocks, and then fails over. */
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica } from '../../support/admin-replica.ts';
import { until } from '../../support/child.ts';
import { parseAssignments, readCodeBlock } from '../../support/docs/code-blocks.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { buildServerArgs, type RedisNode, startRedisNode } from '../../support/redis/redis-node.ts';
import { SENTINEL_PRIMARY, startSentinelFixture } from '../../support/redis/sentinel-fixture.ts';
import { closeAfterTest } from '../../support/runner/closing.ts';

const PAGE = 'guides/redis.md';
const FILES = {
  'shop.yaml': `domain: shop
customer_key: customer
descriptors:
  - key: customer
    rate_limit: { name: yearly, unit: year, requests_per_unit: 5, plans: { pro: 1000 }, keep_periods: 1 }
  - key: login
    rate_limit: { unit: year, requests_per_unit: 1, block_for: 1h }
`,
};
const CUSTOMERS = Array.from({ length: 12 }, (_, index) => `c${index}`);
const FAILOVER_MS_MAX = 60_000;

type Replica = Awaited<ReturnType<typeof startAdminReplica>>;

interface Deployment {
  /** The settings of the guide's example, with this deployment's REDIS_URL. */
  readonly env: Record<string, string>;
  readonly servers: readonly RedisNode[];
  /** Replaces the primaries with their replicas. */
  failOver(): Promise<unknown>;
}

/** Runs the block that contains `text` on each node, and checks that only a Sentinel rewrites its configuration. */
async function paste(text: string, nodes: readonly RedisNode[]): Promise<void> {
  const lines = readCodeBlock(PAGE, text).trim().split('\n');
  for (const node of nodes) {
    for (const [command = '', ...args] of lines.map((line) => line.split(' ')))
      expect(await node.text(command, ...args)).toBe('OK');
    const [, file = ''] = /^config_file:(\S+)/m.exec(await node.text('INFO', 'server')) ?? [];
    const isSentinel = (await node.role()) === 'sentinel';
    expect(/^user weir on /m.test(readFileSync(file, 'utf8'))).toBe(isSentinel);
  }
}

function readSettings(type: string, url: string): Record<string, string> {
  return { ...parseAssignments(readCodeBlock(PAGE, type)), REDIS_URL: url };
}

async function countAllowed(replica: Replica, customer: string, requests: number) {
  const statuses: number[] = [];
  for (let sent = 0; sent < requests; sent++)
    statuses.push(await replica.check('customer', customer));
  return statuses.filter((status) => status === 200).length;
}

async function expectFailover({ env, servers, failOver }: Deployment): Promise<void> {
  const start = async (own: Record<string, string>): Promise<Replica> => {
    const settings = { ...env, REDIS_TIMEOUT: '5s', EVENTS_STREAM: 'weir:events', ...own };
    const replica = await startAdminReplica({ files: FILES, env: settings });
    expect(await (await fetch(`http://127.0.0.1:${replica.httpPort}/ready`)).text()).toBe('OK');
    return replica;
  };
  const first = await start({});
  const run = async (command: string): Promise<void> => {
    const [code, ...lines] = await first.weir(...command.split(' '));
    expect(code, `${command}: ${lines.join('\n')}`).toBe(0);
  };
  await run('customer set shop customer=acme --plan pro --reason upgrade');
  for (const customer of CUSTOMERS) expect(await countAllowed(first, customer, 2)).toBe(2);
  for (const hits of [1, 1]) await first.check('login', 'eve', hits);
  await run('override set shop customer=c0 --limit 5/year --reason test');
  await run('lockout lift shop --all --limit login --reset --reason test');
  await run('usage shop --limit yearly');
  await run('history shop');

  await failOver();
  const second = await start({ ADMIN_PORT: '' });
  expect(await countAllowed(second, 'acme', 20)).toBe(20);
  for (const customer of CUSTOMERS) expect(await countAllowed(second, customer, 5)).toBe(3);
  // The first replica's connection may still lead to a former primary, which has none of these hits.
  const [, , row] = await until(
    () => first.weir('counter', 'get', 'shop', 'customer=acme'),
    ([code, , counts = '']) => code === 0 && !/\/year +0\b/.test(counts),
    FAILOVER_MS_MAX,
  );
  expect(row).toMatch(/^yearly +1000\/year +20 /);
  await until(
    () => first.weir('status'),
    ([code, summary = '']) => code === 0 && summary.startsWith('2 replicas'),
    FAILOVER_MS_MAX,
  );
  for (const server of servers) expect(await server.call('ACL', 'LOG')).toEqual([]);
  await Promise.all([first.stop(), second.stop()]);
}

test('the line from ACL LIST keeps the user through a restart', async () => {
  const directory = createLimitsDirectory({});
  const node = await startRedisNode({
    name: 'redis',
    args: (port) => buildServerArgs(port, directory),
  });
  closeAfterTest({ close: () => node.kill() });
  await paste('+evalsha', [node]);
  const readUser = async () =>
    ((await node.call('ACL', 'LIST')) as string[]).find((line) => line.startsWith('user weir '));
  const line = await readUser();
  appendFileSync(join(directory, `redis-${node.port}.conf`), `${line}\n`);
  await node.restart();
  expect(
    (
      await until(
        () => readUser().catch(() => null),
        (own) => own !== null,
      )
    )
      ?.split(' ')
      .sort(),
  ).toEqual(line?.split(' ').sort());
});

test('Sentinel', async () => {
  await using fixture = await startSentinelFixture();
  await fixture.tolerateDelays();
  await paste('+evalsha', fixture.nodes);
  await paste('+sentinel|master', fixture.sentinels);
  await expectFailover({
    env: readSettings('REDIS_TYPE=SENTINEL', `${SENTINEL_PRIMARY},${fixture.sentinelAddresses()}`),
    servers: [...fixture.nodes, ...fixture.sentinels],
    failOver: async () => {
      await fixture.failover();
      await fixture.waitForPromotion();
      await fixture.waitForAgreement();
    },
  });
});

test('a cluster', async () => {
  await using cluster = await startClusterFixture();
  await cluster.tolerateDelays();
  const servers = cluster.nodes();
  await paste('+evalsha', servers);
  await expectFailover({
    env: readSettings('REDIS_TYPE=CLUSTER', servers.map(({ address }) => address).join()),
    servers,
    failOver: async () => {
      for (const primary of await cluster.primaries()) {
        await cluster.failover(cluster.getPartner(primary));
        await cluster.waitForPromotion(primary);
      }
    },
  });
});
