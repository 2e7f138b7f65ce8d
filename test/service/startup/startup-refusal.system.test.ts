import { expect, test } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { COUNTING_RULES, DOCUMENTED_RULES } from '../../support/docs/redis-user.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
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

test('workers that may not read the customer records keep their replica from being ready', async () => {
  const { port: redisPort } = await startOwnRedis();
  const redis = connectRedis(redisPort);
  await redis.call('ACL', 'SETUSER', 'weir', ...COUNTING_RULES);
  const files = {
    'shop.yaml':
      'domain: shop\ndescriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 5 } }]\n',
  };
  const env = { CACHE_KEY_PREFIX: 'weir:' };
  const { weir } = await startAdminReplica({ files, redisPort, env });
  await weir('customer', 'block', 'shop', 'user=eve', '--reason', 'test');
  await using service = await spawnService({
    files,
    redisPort,
    env: { ...env, WORKERS: '2', REDIS_AUTH: 'weir:password' },
  });
  await expect.poll(() => service.get('http', '/ready')).toContain('read the customer records');
  await redis.call('ACL', 'SETUSER', 'weir', ...DOCUMENTED_RULES);
  await expect.poll(() => service.get('http', '/ready')).toBe('OK');
});
