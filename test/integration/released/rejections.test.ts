import { expect, test } from 'vitest';
import { until } from '../../support/child.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { formatRequest, startReplica } from '../../support/replica-pair.ts';
import { startService } from '../../support/service.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 0 } }
`;

describeWithReleased(PREVIOUS_RELEASE, 'recent rejections', (main) => {
  test('cover all workers and both releases', async () => {
    await using redis = await startRedis();
    const options = { files: { 'shop.yaml': LIMITS }, redisPort: redis.port };
    const env = { ADMIN_PORT: String(await freePort()) };
    await using old = await startService({ ...options, main, env });
    await using workers = await startService({ ...options, env: { WORKERS: '2' } });
    const replica = await startReplica(LIMITS, { redisPort: redis.port });
    // The supervisor picks a random worker for each request.
    const request = { method: 'POST', body: formatRequest('shop', 'user=ann') };
    for (const { ports } of [old, ...Array.from({ length: 20 }, () => workers)])
      expect((await fetch(`http://127.0.0.1:${ports.http}/json`, request)).status).toBe(429);

    const explain = ['explain', 'shop', 'user=ann'];
    const [, , , row, gap] = await until(
      () => replica.weir(...explain),
      (lines) => !/respon|timed out/.test(lines.join()),
    );
    expect(row).toMatch(/^ +21 {2}the limit user \(0\/year\) /);
    expect(gap).toBe('');
  });
});
