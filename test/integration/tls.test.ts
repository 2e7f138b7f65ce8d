/** The gRPC port with TLS, over both listeners. */
import { status } from '@grpc/grpc-js';
import { expect, test } from 'vitest';
import { createTlsClient } from '../protocol/native/native-fixture.ts';
import { resolvePem } from '../protocol/tls/pems.ts';
import { startService } from '../support/service.ts';

const TLS = {
  GRPC_SERVER_USE_TLS: 'true',
  GRPC_SERVER_TLS_CERT: resolvePem('server'),
  GRPC_SERVER_TLS_KEY: resolvePem('server.key'),
  GRPC_CLIENT_TLS_CACERT: resolvePem('ca'),
  GRPC_CLIENT_TLS_SAN: 'envoy.test',
};
const HEALTH_CHECK = '/grpc.health.v1.Health/Check';
const NOTHING = new Uint8Array(0);

test.each([
  ['native', true],
  ['grpc-js', false],
])('the %s listener accepts only clients with the required SAN', async (listener, isCounted) => {
  await using service = await startService({ env: { ...TLS, GRPC_LISTENER: listener } });
  const envoy = createTlsClient(service.ports.grpc, 'envoy');
  const stranger = createTlsClient(service.ports.grpc, 'stranger');
  expect((await envoy.call(HEALTH_CHECK, NOTHING)).code).toBe(status.OK);
  expect((await stranger.call(HEALTH_CHECK, NOTHING)).code).toBe(status.UNAUTHENTICATED);
  const page = await service.get('metrics', '/metrics');
  const seen = ['weir_grpc_connections 2', 'weir_grpc_tls_reloads_total{outcome="applied"} 0'];
  for (const sample of seen) expect(page.includes(`${sample}\n`)).toBe(isCounted);
});
