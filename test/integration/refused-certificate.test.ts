/** Local counting hides a rejected Redis certificate, so the log, the metrics and the health check must report it. */
import { expect, test } from 'vitest';
import { startTlsFront } from '../counters/redis/tls-front.ts';
import { until } from '../support/child.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { spawnService } from '../support/service.ts';

test('reports a rejected Redis certificate in the log, the metrics and the health check', async () => {
  await using redis = await startRedis();
  await using front = await startTlsFront(redis.port);
  await using service = await spawnService({
    env: {
      BACKEND_TYPE: 'redis',
      REDIS_URL: `rediss://127.0.0.1:${front.port}`,
      LOG_FORMAT: 'json',
    },
  });
  await expect.poll(() => service.get('http', '/healthcheck')).toContain('REDIS_TLS_CACERT');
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
