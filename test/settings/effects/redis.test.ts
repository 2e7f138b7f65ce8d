/** The Redis settings that no larger test depends on. */
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { sendCharge } from '../../contract/charges.ts';
import { startRedisStore } from '../../service/stores/test-stores.ts';
import { until } from '../../support/child.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { parseTestSettings } from '../../support/settings.ts';

test('REDIS_BATCH_CHARGES_MAX splits concurrent requests among script calls', async () => {
  await using server = await startRedis();
  const { guard } = await startRedisStore({
    REDIS_URL: `127.0.0.1:${server.port}`,
    REDIS_TIMEOUT: '30s',
    REDIS_BATCH_CHARGES_MAX: '3',
  });
  const monitor = await new Redis(server.port, '127.0.0.1', { lazyConnect: true }).monitor();
  onTestFinished(() => monitor.disconnect());
  const batches: string[][] = [];
  monitor.on('monitor', (_time: string, args: string[], source: string) => {
    if (source !== 'lua') batches.push(args.filter((arg) => arg.includes('batched')));
  });
  await Promise.all(
    Array.from({ length: 10 }, (_, index) => sendCharge(guard, { key: `batched${index}` })),
  );
  await expect.poll(() => new Set(batches.flat()).size).toBe(10);
  expect(Math.max(...batches.map((keys) => keys.length))).toBe(3);
});

test('REDIS_BREAKER_SLOW replaces the threshold that follows REDIS_TIMEOUT', {
  tags: 'slow',
}, async () => {
  await using server = await startRedis();
  await using link = await DistantLink.start(server.port, 5);
  const { guard, backends } = await startRedisStore({
    REDIS_URL: `127.0.0.1:${link.port}`,
    REDIS_TIMEOUT: '30s',
    REDIS_BREAKER_SLOW: '1ms',
    REDIS_BREAKER_SLOW_RATIO: '0.001',
    REDIS_BREAKER_CALLS_MIN: '1',
  });
  const readState = () => backends[0]?.nodes()[0]?.breakerStore.getBreakerState('check');
  // The breaker ignores a call during which this process stalled, so it can take several calls.
  const opened = await until(
    () => sendCharge(guard, { key: 'k' }).then(readState),
    (state) => state?.kind === 'open',
  );
  expect(opened).toMatchObject({ reason: 'slow-ratio' });
});

test.each([
  [
    { AUTH_FILE: '/run/auth', TCP_KEEPALIVE: '7s' },
    { authFile: '/run/auth', keepAliveMs: 7000 },
  ],
  [
    {
      TLS: 'true',
      AWS_IAM_AUTH: 'true',
      AWS_IAM_CACHE_NAME: 'orders',
      AWS_IAM_USER_ID: 'weir',
      AWS_IAM_SERVERLESS: 'true',
      AWS_IAM_REGION: 'eu-west-1',
    },
    { iam: { cacheName: 'orders', userId: 'weir', isServerless: true, region: 'eu-west-1' } },
  ],
])('%j applies only to the Redis that its prefix names', (suffixes, expected) => {
  const both = { REDIS_URL: 'a:6379', REDIS_PERSECOND: 'true', REDIS_PERSECOND_URL: 'b:6379' };
  const read = (prefix: string) => {
    const variables = Object.entries(suffixes).map(([name, value]) => [`${prefix}_${name}`, value]);
    return parseTestSettings({ ...both, ...Object.fromEntries(variables) });
  };
  const { redis, redisPerSecond } = parseTestSettings(both);
  expect(read('REDIS')).toMatchObject({ redis: expected, redisPerSecond });
  expect(read('REDIS_PERSECOND')).toMatchObject({ redis, redisPerSecond: expected });
});
