/** Without a quota group, Redis counts `quota: leased` limits, unless a replica has a data directory. */
// @module-tag slow
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { startReplica, startReplicaPair } from '../../support/replica-pair.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: route, value: api, rate_limit: { unit: year, requests_per_unit: 10, quota: leased } }`;

test('two replicas on one Redis allow the limit once, and the count survives a restart', async () => {
  const { a, b, start } = await startReplicaPair(LIMITS);
  expect([await a.allowed('route=api', 6), await b.allowed('route=api', 12)]).toEqual([6, 4]);
  await Promise.all([a.stop(), b.stop()]);
  expect(await (await start()).allowed('route=api', 1)).toBe(0);
});

test('commands show the count in Redis instead of pointing to /leases', async () => {
  const replica = await startReplica(LIMITS, { redisPort: (await startOwnRedis()).port });
  await replica.allowed('route=api', 3);
  expect(await replica.counts('route=api')).toEqual([3]);
  expect(await replica.explain('route=api')).not.toMatch(/leased as|\/leases/);
  expect(await replica.metrics()).toContain('\nweir_quota_started 0\n');
});

test('a single replica with QUOTA_DATA_DIR still leases', async () => {
  const { port: redisPort } = await startOwnRedis();
  const env = { QUOTA_DATA_DIR: createLimitsDirectory(), QUOTA_TIMEOUT: '1s' };
  const replica = await startReplica(LIMITS, { redisPort, env });
  await expect.poll(replica.metrics).toMatch(/^weir_quota_leader 1/m);
  expect(await replica.allowed('route=api', 12)).toBe(10);
  expect(await connectRedis(redisPort).keys('*route=api*')).toEqual([]);
});
