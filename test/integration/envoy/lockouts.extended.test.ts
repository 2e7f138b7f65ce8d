/**
 * Lockouts through a real Envoy, with two replicas on a Redis Cluster.
 * A cheaper test is test/limiter/lockouts/lockouts-across-replicas.test.ts.
 */
import { expect, test } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { Upstream } from '../../support/servers/upstream.ts';
import { startService } from '../../support/service.ts';
import { startEnvoy } from './fixture.ts';

/** Neither limit regains quota during the test. */
const LIMITS = `domain: basic
descriptors:
  - key: user
    rate_limits:
      - { name: burst, unit: day, requests_per_unit: 3, algorithm: token_bucket }
      - { name: quota, unit: year, requests_per_unit: 8, block_for: 1h }
`;

describeWithEnvoy('block_for on a cluster', (envoyPath) => {
  test('locks out a client that exceeds the limit, and none whose burst another limit rejected', async () => {
    await using cluster = await startClusterFixture({ hasReplicas: false });
    await using application = await Upstream.start();
    const REDIS_URL = cluster
      .nodes()
      .map(({ address }) => address)
      .join();
    const env = { BACKEND_TYPE: 'redis', REDIS_TYPE: 'CLUSTER', REDIS_URL, REDIS_TIMEOUT: '5s' };
    const [files, ADMIN_PORT] = [{ 'basic.yaml': LIMITS }, String(await freePort())];
    await using a = await startService({ files, env: { ...env, ADMIN_PORT } });
    await using b = await startService({ files, env });
    await using envoy = await startEnvoy([a, b], { application }, { envoyPath });
    const weir = async (...args: string[]) => (await runAdminCli({ ADMIN_PORT }, args)).join('\n');
    const sendBurst = async (user: string): Promise<number> => {
      const responses = await Promise.all(
        Array.from({ length: 60 }, () => envoy.get('/api', { 'x-user-id': user })),
      );
      return responses.filter(({ status }) => status === 200).length;
    };
    const refillBurst = (user: string) =>
      weir('counter', 'reset', 'basic', `user=${user}`, '--limit', 'burst', '--reason', 'test');

    for (const user of ['ann', 'bob', 'cy', 'di']) expect(await sendBurst(user)).toBe(3);
    expect(await weir('lockout', 'list', 'basic')).toBe('0\nno lockouts');
    for (const expected of [3, 2]) {
      await refillBurst('ann');
      expect(await sendBurst('ann')).toBe(expected);
    }
    expect(await weir('lockout', 'list', 'basic')).toMatch(/^0\n.*\nuser=ann +quota +8 of 8 .*$/);
  });
});
