/**
 * Uses a real Envoy as the client, with and without TLS. No request may fail open.
 * Cheaper tests are test/interop/clients.test.ts and test/integration/envoy/limits.test.ts.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import {
  CA_PATH,
  HOST,
  runClient,
  startInterop,
  TRANSPORTS,
  type Transport,
} from '../support/clients/interop.ts';
import { describeWithClient, describeWithEnvoy } from '../support/programs.ts';
import { Envoy } from '../support/servers/envoy.ts';
import { type Bootstrap, createTestBootstrap } from '../support/servers/envoy-bootstrap.ts';
import { Upstream } from '../support/servers/upstream.ts';
import type { Service } from '../support/service.ts';

/** Enough to reuse every connection many times. */
const CALLS = 1000;
/** The list in `envoy/basic.yaml` sends the `user` key. */
const LIMITS = `
domain: basic
descriptors:
  - key: user
    detailed_metric: true
    rate_limit: { unit: year, requests_per_unit: ${CALLS} }
`;
const TLS_SOCKET = {
  name: 'envoy.transport_sockets.tls',
  typed_config: {
    '@type': 'type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext',
    sni: HOST,
    common_tls_context: {
      // HTTP/2 over TLS requires ALPN, which Envoy does not offer by default.
      alpn_protocols: ['h2'],
      validation_context: { trusted_ca: { filename: CA_PATH } },
    },
  },
};

function buildBootstrap({ isTls }: Transport, service: Service, upstream: Upstream): Bootstrap {
  const ports = { weir: [service.ports.grpc], application: [upstream.port] };
  const bootstrap = createTestBootstrap('basic.yaml', ports);
  if (!isTls) return bootstrap;
  const weir = bootstrap.static_resources.clusters.find(({ name }) => name === 'weir');
  Object.assign(weir as object, { transport_socket: TLS_SOCKET });
  return bootstrap;
}

describeWithEnvoy('Envoy 1.40', (envoyPath) => {
  describe.each(TRANSPORTS)('over $name', (transport) => {
    let [service, upstream, envoy]: [Service?, Upstream?, Envoy?] = [];

    beforeAll(async () => {
      service = await startInterop(transport, LIMITS);
      upstream = await Upstream.start();
      envoy = await Envoy.start(envoyPath, buildBootstrap(transport, service, upstream));
      await envoy.waitForStat('cluster.weir.membership_healthy', (healthy) => healthy === 1);
    });
    afterAll(async () => {
      for (const resource of [envoy, upstream, service]) await resource?.[Symbol.asyncDispose]();
    });

    describeWithClient('h2load', 'driven by h2load', (h2load) => {
      test(`decides each of ${CALLS} requests`, async () => {
        if (service === undefined || envoy === undefined) throw new Error('not started');
        const load = ['--h1', '-n', String(CALLS), '-c', '20', '-H', 'x-user-id: ann'];
        const output = await runClient(h2load, [...load, `${envoy.url}/`]);
        expect(output).toContain(`status codes: ${CALLS} 2xx, 0 3xx, 0 4xx, 0 5xx`);
        const count = 'ratelimit_service_rate_limit_within_limit{domain="basic",key1="user_ann"}';
        expect(await service.metric(count)).toBe(CALLS);
        expect(upstream?.served).toBe(CALLS);
        for (const counter of ['error', 'failure_mode_allowed', 'over_limit']) {
          expect(await envoy.stat(`cluster.application.ratelimit.${counter}`), counter).toBe(0);
        }
        const { status } = await envoy.get('/', { 'x-user-id': 'ann' });
        expect(status).toBe(429);
      });
    });
  });
});
