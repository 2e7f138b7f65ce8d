/** The headers that a client receives from a real Envoy in front of two replicas, when tokens are paid afterwards. */
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { configureFilter } from '../../support/servers/adapt-bootstrap.ts';
import type { Bootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { buildUsageBody, GENERATION_PATH, Upstream } from '../../support/servers/upstream.ts';
import { startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { CALLS, startEnvoy, waitForReport } from './fixture.ts';

const LIMITS = `domain: token-quota
descriptors:
  - key: user
    rate_limit: { name: tokens, unit: day, requests_per_unit: 10000, warn_near: true }
  - key: user
    value: bob
    charge: all
    rate_limits:
      - { unit: day, requests_per_unit: 1000 }
      - { unit: year, requests_per_unit: 1000, algorithm: sliding_window }
`;

/** Adds Envoy's own headers. */
const adapt = (bootstrap: Bootstrap): void =>
  configureFilter(bootstrap, { enable_x_ratelimit_headers: 'DRAFT_VERSION_03' });

describeWithEnvoy('client headers through Envoy', (envoyPath) => {
  test('warns of the limit once and keeps all reset headers consistent', async () => {
    await ensureTimeInWindow(86_400, 30);
    await using application = await Upstream.start({ body: buildUsageBody(1000) });
    await using redis = await startRedis();
    const env = {
      LIMIT_RETRY_AFTER: 'true',
      LIMIT_RESPONSE_HEADERS_ENABLED: 'true',
      REDIS_TIMEOUT: '5s',
    };
    const options = { files: { 'limits.yaml': LIMITS }, redisPort: redis.port, env };
    await using first = await startService(options);
    await using second = await startService(options);
    const envoyOptions = { envoyPath, bootstrap: 'token-quota.yaml', adapt };
    await using envoy = await startEnvoy([first, second], { application }, envoyOptions);
    const post = async (user: string) => {
      const calls = await envoy.stat(CALLS);
      const response = await fetch(envoy.url + GENERATION_PATH, {
        method: 'POST',
        headers: { 'x-user-id': user },
      });
      await response.arrayBuffer();
      if (response.status === 200) await waitForReport(envoy, calls);
      return response;
    };

    const warned: number[] = [];
    for (let request = 1; request <= 13; request += 1) {
      if ((await post('ann')).headers.get('x-ratelimit-near') === 'tokens') warned.push(request);
    }
    expect(warned).toEqual([9]);

    await post('bob');
    const { status, headers } = await post('bob');
    const delay = headers.get('retry-after');
    expect([status, headers.get('ratelimit-reset'), headers.get('x-ratelimit-reset')]).toEqual([
      429,
      delay,
      delay,
    ]);
    expect(Number(delay)).toBeGreaterThan(86_400);
  });
});
