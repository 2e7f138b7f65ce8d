/** Two deployments share a Redis but no domain. */
// @module-tag slow
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { startReplica } from '../../support/replica-pair.ts';

const buildLimits = (domain: string): string => `domain: ${domain}
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 100 } }
`;

type Replica = Awaited<ReturnType<typeof startReplica>>;

async function startDeployments() {
  const redis = await startOwnRedis();
  const start = (domain: string) => startReplica(buildLimits(domain), { redisPort: redis.port });
  const [gateway, , own, ownPeer] = await Promise.all([
    start('default/eg/http'),
    start('default/eg/http'),
    start('envoy-gateway'),
    start('envoy-gateway'),
  ]);
  return { redis, gateway, own, ownPeer };
}

async function readStatus(replica: Replica): Promise<string[]> {
  const [code, summary = '', ...lines] = await replica.weir('status');
  const head = `${code}: ${summary.split(', ', 2).join(', ')}`;
  return [head, ...lines.filter((line) => line.startsWith('! '))];
}

test('each reports only itself, and keeps its whole limit during an outage', async () => {
  const { redis, gateway, own, ownPeer } = await startDeployments();
  await expect
    .poll(() => Promise.all([gateway, own].map(readStatus)))
    .toEqual([['0: 2 replicas, 1 rule set'], ['0: 2 replicas, 1 rule set']]);
  for (const { metrics } of [own, ownPeer])
    await expect.poll(metrics).toContain('\nweir_local_share_replicas 2\n');

  await redis.stop();
  expect(await own.allowed('user=ann@70', 1)).toBe(1);
  // The other deployment's replicas get no batch.
  await expect.poll(own.metrics).toContain('weir_sibling_batches_total{outcome="delivered"} 1\n');
  expect(await ownPeer.allowed('user=ann', 50)).toBe(30);
  expect(await gateway.metrics()).toContain('\nweir_local_share_counters 0\n');
});

test("a mode and a customer of one deployment are no problem of the other's", async () => {
  const { gateway, own } = await startDeployments();
  const reason = ['--reason', 'test'];
  await own.weir('override', 'set', 'envoy-gateway', '--mode', 'open', ...reason);
  await own.weir('customer', 'set', 'envoy-gateway', 'user=ann', '--limit', '5', ...reason);
  await expect.poll(async () => (await gateway.weir('override', 'list')).join()).toContain('open');
  expect((await gateway.weir('customer', 'list', 'envoy-gateway')).join()).toContain('user=ann');
  await expect.poll(() => readStatus(own)).toContainEqual(expect.stringContaining('is open'));
  await expect.poll(() => readStatus(gateway)).toEqual(['0: 2 replicas, 1 rule set']);
});
