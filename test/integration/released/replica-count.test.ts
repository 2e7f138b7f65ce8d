/** LOCAL_LIMITER_REPLICAS=auto in a fleet with workers and a replica of the previous release. */
import { expect, test } from 'vitest';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { startService } from '../../support/service.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 30 } }
`;

describeWithReleased(PREVIOUS_RELEASE, 'replicas count each other', (main) => {
  test('and each allows its share during an outage', async () => {
    await using redis = await startRedis();
    const options = { files: { 'shop.yaml': LIMITS }, redisPort: redis.port };
    const ADMIN_PORT = String(await freePort());
    await using _ = await startService({ ...options, main, env: { ADMIN_PORT } });
    await using workers = await startService({ ...options, env: { WORKERS: '2' } });
    const replica = await startReplica(LIMITS, { redisPort: redis.port });
    await expect.poll(replica.metrics).toContain('weir_local_share_replicas 3\n');
    await expect.poll(() => workers.metricSum('weir_local_share_replicas')).toBe(3);
    await redis.stop();
    expect(await replica.allowed('user=ann', 15)).toBe(10);
  });
});
