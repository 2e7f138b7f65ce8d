/** The settings for Redis health checks and prepaid counters, with a real Redis. */
import { expect, test } from 'vitest';
import { sendCharge } from '../../contract/charges.ts';
import { createStores, startRedisStore } from '../../service/stores/test-stores.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { until } from '../../support/waiting.ts';

test('REDIS_HEALTH_CHECK_FAILURE_THRESHOLD decides which ping fails readiness', async () => {
  await using server = await startRedis();
  const { pings } = await startRedisStore({
    REDIS_URL: `127.0.0.1:${server.port}`,
    // Only the test sends a ping.
    REDIS_HEALTH_CHECK_PING_INTERVAL: '1h',
    REDIS_HEALTH_CHECK_FAILURE_THRESHOLD: '1',
  });
  expect(pings?.isAnyUnresponsive).toBe(false);
  await server.kill();
  pings?.ping();
  await expect.poll(() => pings?.isAnyUnresponsive).toBe(true);
});

test('QUOTA_PROMOTED_MAX limits the number of prepaid counters', { tags: 'slow' }, async () => {
  await using server = await startRedis();
  const { stores } = await createStores(false, {
    REDIS_URL: `127.0.0.1:${server.port}`,
    REDIS_TIMEOUT: '30s',
    QUOTA_PROMOTE_RATE: '1',
    QUOTA_PROMOTED_MAX: '2',
  });
  await stores.store.start();
  const chargeAll = async (): Promise<number> => {
    await Promise.all(['a', 'b', 'c'].map((key) => sendCharge(stores.store, { key, limit: 1e6 })));
    return stores.prepaid?.keyCount ?? 0;
  };
  expect(await until(chargeAll, (prepaidKeys) => prepaidKeys > 0)).toBe(2);
  // Unspent hits are refunded while Redis still runs.
  await stores.store.close();
});
