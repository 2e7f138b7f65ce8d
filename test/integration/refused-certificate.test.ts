/**
 * Local counting hides a rejected Redis certificate, so logs and metrics must report it. Health must not, because
 * removing every replica would allow all requests.
 */
import { expect, test } from 'vitest';
import { startTlsFront } from '../counters/redis/tls-front.ts';
import { until } from '../support/child.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { startService } from '../support/service.ts';

test('reports a rejected Redis certificate in the log and metrics but stays healthy', async () => {
  await using redis = await startRedis();
  await using front = await startTlsFront(redis.port);
  await using service = await startService({
    env: {
      BACKEND_TYPE: 'redis',
      REDIS_URL: `rediss://127.0.0.1:${front.port}`,
      LOG_FORMAT: 'json',
    },
  });
  expect(await service.get('http', '/healthcheck')).toBe('OK');
  expect(await service.metric('weir_store_healthy{store="redis"}')).toBe(0);
  await until(
    () => service.metricSum('weir_redis_errors_total', 'class="tls"', 'command="connect"'),
    (count) => count > 3,
  );
  const lines = service.child.output.trim().split('\n');
  // Every line is JSON, so no library logged on its own.
  const entries = lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  const errors = entries.filter(({ level }) => level === 'error');
  expect(errors[0]).toMatchObject({ '@message': 'redis failed', class: 'tls' });
  expect(errors[0]?.['advice']).toContain('REDIS_TLS_CACERT');
});
