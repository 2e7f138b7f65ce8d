/** LOCAL_LIMITER_REPLICAS=auto in a fleet with workers and a replica of the previous release. */
import { expect, test } from 'vitest';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { awaitDiscovery } from '../../support/redis/discovery.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { startService } from '../../support/service.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 30 } }
  - { key: bucket, rate_limit: { unit: day, requests_per_unit: 30, algorithm: token_bucket } }
`;

describeWithReleased(PREVIOUS_RELEASE, 'replicas count each other', (main) => {
  test('and exchange their hits during an outage', async () => {
    await using redis = await startRedis();
    const options = { files: { 'shop.yaml': LIMITS }, redisPort: redis.port };
    const ADMIN_PORT = String(await freePort());
    await using previous = await startService({ ...options, main, env: { ADMIN_PORT } });
    // The workers end with hits that they cannot write, and would wait 20 s for Redis.
    const env = { WORKERS: '2', DRAIN_TIMEOUT: '1s' };
    await using workers = await startService({ ...options, env });
    const replica = await startReplica(LIMITS, { redisPort: redis.port });
    await expect.poll(replica.metrics).toContain('weir_local_share_replicas 3\n');
    await expect.poll(() => workers.metricSum('weir_local_share_replicas')).toBe(3);
    await previous.waitForMetric('weir_local_share_replicas', 3);
    await awaitDiscovery(redis.port, 4);
    await redis.stop();
    const awaitDelivered = (batches: number) =>
      expect.poll(replica.metrics).toContain(`batches_total{outcome="delivered"} ${batches}\n`);
    for (const [round, key] of ['user', 'bucket'].entries()) {
      expect(await replica.allowed(`${key}=ann@15`, 1)).toBe(1);
      // Each worker and the previous release get a batch.
      await awaitDelivered(3 * (round + 1));
      for (const [service, hits] of [
        [workers, 10],
        [previous, 5],
      ] as const) {
        expect(await service.check('shop', { [key]: 'ann' }, hits)).toBe(200);
        await expect
          .poll(() => service.metricSum('weir_sibling_batches_total', 'delivered'))
          .toBe(3 * (round + 1));
      }
    }
    // The previous release cannot use a shortened key, but must accept its message.
    const long = 'a'.repeat(2100);
    expect(await replica.allowed(`user=${long}@30`, 1)).toBe(1);
    await awaitDelivered(9);
    expect(await workers.check('shop', { user: long })).toBe(429);
    expect(await replica.metrics()).toContain('batches_total{outcome="lost"} 0\n');
    for (const key of ['user', 'bucket']) {
      expect(await replica.allowed(`${key}=ann`, 1)).toBe(0);
      expect(await workers.check('shop', { [key]: 'ann' })).toBe(429);
      expect(await previous.check('shop', { [key]: 'ann' })).toBe(429);
    }
  });
});
