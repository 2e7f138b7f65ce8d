/** This test runs alone, because on a busy machine the responses really are late, and an alert is then correct. */
import { expect, test } from 'vitest';
import { describeWithEnvoy, describeWithPrometheus } from '../../support/programs.ts';
import { expectTiming } from '../../support/timing.ts';
import { runIncident } from './incident-stage.ts';

describeWithEnvoy('with a real Envoy', (envoyPath) => {
  describeWithPrometheus('and promtool', () => {
    test('Redis is 22 ms slower under a 100 ms timeout', async () => {
      const complaints = await runIncident(envoyPath, {
        options: () => ({ envoyTimeout: '0.1s', env: { REDIS_TIMEOUT: 'auto' } }),
        redisDelayMs: 22,
        alerts: [],
        panel: ['Response latency', '> 0.02', ''],
      });
      expectTiming(() => expect(complaints).toBe(''));
    });
  });
});
