/** `weir status` and `weir top` beside replicas that run, but are slow to report. */
import { expect, test } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { until } from '../../support/waiting.ts';

const files = { 'shop.yaml': 'domain: shop\ndescriptors: []\n' };
const REGISTRY = 'weir:overrides:replicas{weir:overrides}';

test('a replica that sends heartbeats but no report is named, once it is past its start', async () => {
  const { port: redisPort } = await startOwnRedis();
  const redis = connectRedis(redisPort);
  const { weir } = await startAdminReplica({ files, redisPort });
  // A reply that takes longer than a poll keeps the replica from ever reporting.
  await using link = await DistantLink.start(redisPort, 750);
  await startAdminReplica({ files, redisPort: link.port, env: { REDIS_TIMEOUT: '5s' } });
  const countStarting = async () =>
    (await redis.hvals(REGISTRY)).filter((entry) => entry.includes('"isStarting":true')).length;
  await expect.poll(() => redis.hlen(REGISTRY)).toBe(2);
  expect(await countStarting()).toBeGreaterThan(0);

  const run = async (command: string) => (await weir(command)).join('\n');
  const omission = /^! the figures leave out \S+, which did not report in time/m;
  const status = await until(
    () => run('status'),
    (text) => omission.test(text),
  );
  expect([status.slice(0, 11), await countStarting()]).toEqual(['1\n1 replica', 0]);
  expect(await run('top')).toMatch(omission);
});
