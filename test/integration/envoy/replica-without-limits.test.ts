/** A replica with only invalid limits files would allow everything, so Envoy must avoid it. */
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { createTestBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { Upstream } from '../../support/servers/upstream.ts';
import { startService } from '../../support/service.ts';
import { SHIPPED_LIMITS } from './fixture.ts';

const HEALTHY = 'cluster.weir.membership_healthy';
const REQUESTS = 40;

describeWithEnvoy('a replica without limits behind Envoy', (envoyPath) => {
  test('gets no requests while another replica has limits', async () => {
    await using application = await Upstream.start();
    await using limited = await startService({ files: SHIPPED_LIMITS });
    const broken = Object.keys(SHIPPED_LIMITS).map((name) => [name, 'descriptors: [']);
    await using empty = await startService({ files: Object.fromEntries(broken) });
    const weir = [limited.ports.grpc, empty.ports.grpc];
    const bootstrap = createTestBootstrap('basic.yaml', { weir, application: [application.port] });
    await using envoy = await Envoy.start(envoyPath, bootstrap);
    await envoy.waitForStat(HEALTHY, (hosts) => hosts === 1);

    for (let sent = 0; sent < REQUESTS; sent++) expect((await envoy.get('/')).status).toBe(200);
    const requestsMetric = 'ratelimit_service_total_requests{grpc_method="ShouldRateLimit"}';
    expect(await limited.metric(requestsMetric)).toBeGreaterThan(0);
    expect(await empty.metric(requestsMetric)).toBe(0);

    for (const [name, text] of Object.entries(SHIPPED_LIMITS)) empty.write(name, text);
    await envoy.waitForStat(HEALTHY, (hosts) => hosts === 2);
  });
});
