import { Redis } from 'ioredis';
import { expect, onTestFinished, test, vi } from 'vitest';
import { TrafficHistory } from '../../src/admin/judge/traffic-history.ts';
import { startAdminReplica, startOwnRedis } from '../support/admin-replica.ts';
import { DistantLink } from '../support/servers/distant-link.ts';

const FILES = {
  'shop.yaml':
    'domain: shop\ndescriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 5 } }]',
};

test('a stop writes the pending hits before the traffic histories', { tags: 'slow' }, async () => {
  const { port } = await startOwnRedis();
  const redis = new Redis(port, '127.0.0.1');
  onTestFinished(() => redis.disconnect());
  await using link = await DistantLink.start(port, 10);
  const env = { DRAIN_TIMEOUT: '20s' };
  const replica = await startAdminReplica({ files: FILES, redisPort: link.port, env });
  link.cut();
  await expect.poll(replica.metrics).toContain('weir_store_healthy{store="redis"} 0');
  expect(await replica.check('user', 'ann')).toBe(200);

  let countersAtFlush: Promise<string[]> | undefined;
  const { flush } = TrafficHistory.prototype;
  const spy = vi.spyOn(TrafficHistory.prototype, 'flush');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation(function (this: TrafficHistory) {
    countersAtFlush = redis.keys('*user=ann*');
    return flush.call(this);
  });
  const stopped = replica.stop();
  link.restore();
  await stopped;
  expect(await countersAtFlush).toHaveLength(1);
});
