/** Envoy and Redis connect as they do with envoyproxy/ratelimit, without a change to the settings. */
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../../support/parts.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { startDeployment } from './deployment.ts';

const limits = `domain: shop
descriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 2 } }]
`;
const ANN = { 'x-user': 'ann' };
const TWO_OF_SIX = [200, 200, 429, 429, 429, 429];

describeWithEnvoy('connections with default settings', (envoyPath) => {
  test('replicas share a limit, also after a restart', async () => {
    await using redis = await startRedis();
    const redisUrl = `127.0.0.1:${redis.port}`;
    await using deployment = await startDeployment({ envoyPath, limits, redisUrl, replicas: 2 });
    expect(await deployment.envoy.statuses(6, '/', ANN)).toEqual(TWO_OF_SIX);
    await deployment.restart(0);
    expect(await deployment.envoy.statuses(2, '/', ANN)).toEqual([429, 429]);
    expect(deployment.application.served).toBe(2);
    expect(await deployment.countFailedOpen()).toBe(0);
  });
});
