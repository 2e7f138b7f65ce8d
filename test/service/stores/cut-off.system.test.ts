/** A replica that alone loses Redis. cut-off.extended.test.ts has further faults, workers and the previous release. */
import { hostname } from 'node:os';
import { expect, test } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { startFleet } from './cut-off-fleet.ts';

test('a replica that alone loses Redis fails only gRPC health, and weir status names it', async () => {
  const { replicas, listHealth } = await startFleet([{}, {}]);
  const { service, cut, repair } = replicas[0]!;
  cut();

  await expect.poll(listHealth).toEqual(['NOT_SERVING', 'SERVING']);
  for (const path of ['/ready', '/healthcheck', '/livez'])
    expect(await service.get('http', path)).toBe('OK');
  expect(await service.check('shop', { user: 'ann' })).toBe(200);
  const { adminPort } = replicas[1]!;
  await expect
    .poll(async () => (await runAdminCli({ ADMIN_PORT: adminPort }, ['status'])).join('\n'))
    .toContain(`Redis works, but not for ${hostname()}:${service.ports.grpc},`);

  repair();
  await expect.poll(listHealth).toEqual(['SERVING', 'SERVING']);
});
