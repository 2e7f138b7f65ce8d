/** Rejections outlast their replica on every kind of Redis. The cheaper test is rollout.system.test.ts. */
import { expect, test } from 'vitest';
import { buildLimits, type FleetOptions, startFleet } from '../../monitoring/real-fleet.ts';
import {
  describeWithEnvoy,
  describeWithReleased,
  PREVIOUS_RELEASE,
} from '../../support/programs.ts';
import { startOwnCluster } from '../../support/redis/redis-access.ts';
import { startEnvoyProxy } from '../../support/redis/redis-proxies.ts';
import { startRedis } from '../../support/redis/redis-server.ts';

async function expectKept(options: FleetOptions): Promise<void> {
  await using fleet = await startFleet({ limits: buildLimits('1, name: users'), ...options });
  expect(await fleet.a.send('user=ann', 3)).toBe(1);
  await fleet.restart(0);
  const text = await fleet.a.awaitOutput('weir explain shop ann', /1 stopped replica/);
  expect(text).toMatch(/ 2 +the limit users /);
}

test('with a Redis Cluster', async () => {
  await expectKept({ env: (await startOwnCluster()).env });
});

describeWithEnvoy("behind Envoy's Redis proxy", (envoy) => {
  test('with two servers', async () => {
    await using first = await startRedis();
    await using second = await startRedis();
    await using proxy = await startEnvoyProxy(envoy, [first.port, second.port]);
    await expectKept({ redisPort: proxy.port });
  });
});

describeWithReleased(PREVIOUS_RELEASE, 'side by side', (main) => {
  test('beside the previous release', () => expectKept({ replicas: [{}, { main }] }));
});
