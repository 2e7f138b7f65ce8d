/** Repeats the room for usage of guarded/ledger.test.ts at the real size. */
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { generateVisits, readBill, SHOP } from './shop.ts';

test('a customer is billed for an outage in which 110,000 addresses came first', async () => {
  const redis = await startOwnRedis();
  await using link = await DistantLink.start(redis.port, 0);
  const replica = await startReplica(SHOP, { redisPort: link.port });

  link.cut();
  for (const body of generateVisits(110_000)) await replica.json(body);
  expect(await replica.allowed('customer=acme', 20)).toBe(20);
  link.restore();

  await expect.poll(() => readBill(replica, 'customer=acme'), { interval: 1000 }).toBe(20);
  // The addresses beyond the maximum are still lost.
  const lost = /^weir_local_hits_lost_total (\d+)$/m.exec(await replica.metrics())?.[1];
  expect(Number(lost)).toBeGreaterThanOrEqual(9500);
});
