/** Resets reach the over-limit cache of every process, in a fleet with workers and a replica of the previous release. */
import { expect, onTestFinished, test } from 'vitest';
import { runAdminCli, startOwnRedis } from '../../support/admin-replica.ts';
import { H2Client } from '../../support/clients/h2-client.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { type ServiceOptions, startService } from '../../support/service.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 1000 } }
`;

async function startCachingReplica(options: ServiceOptions) {
  const env = {
    ...options.env,
    ADMIN_PORT: String(await freePort()),
    LOCAL_CACHE_SIZE_IN_BYTES: '1000000',
  };
  const service = await startService({ ...options, files: { 'shop.yaml': LIMITS }, env });
  onTestFinished(() => service[Symbol.asyncDispose]());
  // Workers take connections in turn.
  const clients = [
    await H2Client.open(service.ports.grpc),
    await H2Client.open(service.ports.grpc),
  ];
  for (const client of clients) onTestFinished(() => client[Symbol.dispose]());
  return { env: { ADMIN_PORT: env.ADMIN_PORT }, clients };
}

describeWithReleased(PREVIOUS_RELEASE, 'a reset', (main) => {
  test('through either release reaches the old replica and each new worker', async () => {
    const redisPort = (await startOwnRedis()).port;
    const replicas = await Promise.all([
      startCachingReplica({ redisPort, main }),
      startCachingReplica({ redisPort, env: { WORKERS: '2' } }),
    ]);
    const clients = replicas.flatMap((replica) => replica.clients);
    for (const [index, { env }] of replicas.entries()) {
      const descriptors = [{ entries: [{ key: 'user', value: `u${index}` }] }];
      const send = (hitsAddend: number) =>
        Promise.all(
          clients.map((client) => client.call({ domain: 'shop', descriptors, hitsAddend })),
        );
      expect(await send(1001)).toMatchObject(clients.map(() => ({ overallCode: 'OVER_LIMIT' })));
      const reset = ['counter', 'reset', 'shop', `user=u${index}`, '--reason', 'test'];
      expect(await runAdminCli(env, reset)).toEqual([0, expect.stringContaining(': 0 of ')]);
      await expect.poll(() => send(1)).toMatchObject(clients.map(() => ({ overallCode: 'OK' })));
    }
  });
});
