/** Stops and restarts the service behind Envoy. */
import { expect, test } from 'vitest';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { createTestBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { Upstream } from '../../support/servers/upstream.ts';
import { startService } from '../../support/service.ts';
import { startEnvoyFixture, YEARLY_LIMITS } from './fixture.ts';

const HEALTHY = 'cluster.weir.membership_healthy';
const ALLOWED = 'cluster.application.ratelimit.failure_mode_allowed';

describeWithEnvoy('an outage behind Envoy', (envoyPath) => {
  test('fails open while the service is down and limits again after a restart', async () => {
    await using fixture = await startEnvoyFixture({ envoyPath });
    const { envoy, service } = fixture;
    const ann = { 'x-user-id': 'ann' };
    expect((await envoy.get('/', ann)).status).toBe(200);
    expect(await envoy.stat(ALLOWED)).toBe(0);

    await service.stop('SIGKILL');
    expect(await envoy.statuses(5, '/', ann)).toEqual([200, 200, 200, 200, 200]);
    expect(await envoy.stat(ALLOWED)).toBe(5);

    await using restarted = await startService({ files: YEARLY_LIMITS, ports: service.ports });
    await envoy.waitForStat(HEALTHY, (hosts) => hosts === 1);
    expect(await envoy.statuses(4, '/', ann)).toEqual([200, 200, 200, 429]);
    expect(await envoy.stat(ALLOWED)).toBe(5);
    expect(await restarted.stop()).toEqual({ code: 0, signal: null });
  });

  test('rejects requests with failure_mode_deny while the service is down', async () => {
    await using application = await Upstream.start();
    const ports = { weir: [await freePort()], application: [application.port] };
    const bootstrap = createTestBootstrap('basic.yaml', ports);
    const text = JSON.stringify(bootstrap).replace(
      '"failure_mode_deny":false',
      '"failure_mode_deny":true',
    );
    await using envoy = await Envoy.start(envoyPath, JSON.parse(text));
    expect((await envoy.get('/', { 'x-user-id': 'ann' })).status).toBe(500);
    expect(application.served).toBe(0);
  });
});
