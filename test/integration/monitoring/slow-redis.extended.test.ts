/**
 * This test runs alone, because on a busy machine the responses really are late, and an alert is then correct.
 * Cheaper tests are test/integration/defaults/slow-redis.test.ts and test/monitoring/rules.system.test.ts.
 */
import { expect, test } from 'vitest';
import { describeWithEnvoy, describeWithPrometheus } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { runIncident } from './incident.ts';

describeWithEnvoy('with a real Envoy', (envoyPath) => {
  describeWithPrometheus('and promtool', () => {
    test('Redis is 22 ms slower under a 100 ms timeout', async () => {
      await using redis = await startRedis();
      await using link = await DistantLink.start(redis.port, 22);
      const complaints = await runIncident(envoyPath, {
        redisPort: link.port,
        env: { REDIS_TIMEOUT: 'auto' },
        envoy: { envoyTimeout: '0.1s' },
        alerts: [],
        isTimed: true,
        panel: ['Response latency', '> 0.02', ''],
      });
      expect(complaints).toBe('');
    });
  });
});
