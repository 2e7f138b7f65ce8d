/** Runs the mTLS configuration of docs/guides/security.md with a real Envoy. */
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { until } from '../../support/child.ts';
import { PEMS, useTestCertificates } from '../../support/docs/certificates.ts';
import { parseAssignments, readCodeBlock } from '../../support/docs/code-blocks.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { createTestBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { Upstream } from '../../support/servers/upstream.ts';
import { startEnvoyFixture, YEARLY_LIMITS } from './fixture.ts';

const readExample = (text: string): string =>
  useTestCertificates(readCodeBlock('guides/security.md', text));

describeWithEnvoy('the mTLS example', (envoyPath) => {
  test('enforces limits for Envoy and rejects a certificate with another name', async () => {
    const transportSocket = readExample('transport_socket');
    await using application = await Upstream.start();
    await using fixture = await startEnvoyFixture({
      envoyPath,
      upstreams: { application },
      files: YEARLY_LIMITS,
      env: parseAssignments(readExample('GRPC_SERVER_USE_TLS')),
      adapt: ({ static_resources: { clusters } }) => {
        Object.assign(clusters.find(({ name }) => name === 'weir') ?? {}, parse(transportSocket));
      },
    });
    const { envoy, service } = fixture;
    expect(await envoy.statuses(4, '/', { 'x-user-id': 'ann' })).toEqual([200, 200, 200, 429]);
    expect(await envoy.stat('cluster.weir.ssl.handshake')).toBeGreaterThan(0);
    expect(await service.metricSum('weir_refused_callers_total')).toBe(0);

    const ports = { weir: [service.ports.grpc], application: [application.port] };
    const bootstrap = createTestBootstrap('basic.yaml', ports);
    Object.assign(
      bootstrap.static_resources.clusters.find(({ name }) => name === 'weir') ?? {},
      parse(transportSocket.replaceAll(`${PEMS}envoy.`, `${PEMS}stranger.`)),
    );
    await using stranger = await Envoy.start(envoyPath, bootstrap);
    await until(
      () => service.metricSum('weir_refused_callers_total', 'cause="name"'),
      (count) => count > 0,
    );
    // This Envoy gets no decision, so it fails open for a user who is over the limit.
    expect(await stranger.statuses(1, '/', { 'x-user-id': 'ann' })).toEqual([200]);
  });
});
