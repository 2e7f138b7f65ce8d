import { expect, test } from 'vitest';
import { startRedis } from '../../support/redis/redis-server.ts';
import { spawnService } from '../../support/service.ts';

test('a supervisor reports once why Redis refuses its workers', async () => {
  await using redis = await startRedis({ args: ['--requirepass', 'secret'], password: 'secret' });
  await using service = await spawnService({
    files: { 'shop.yaml': 'domain: shop\ndescriptors: []\n' },
    redisPort: redis.port,
    env: { WORKERS: '2' },
  });
  const reason =
    'Redis has refused this replica since it started (noauth). Redis requires a password: set REDIS_AUTH.\n';
  await expect.poll(() => service.get('http', '/ready')).toBe(reason);
  await expect.poll(() => service.get('http', '/healthcheck')).toBe(reason);
  expect(await service.get('http', '/livez')).toBe('OK');
});
