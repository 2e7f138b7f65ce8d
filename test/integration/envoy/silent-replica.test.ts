/** Checks that a replica that never responds does not make calls to other replicas fail. */
import { once } from 'node:events';
import { type ClientHttp2Session, connect, createServer, type Http2Session } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { expect, test } from 'vitest';
import { until } from '../../support/child.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { createTestBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { Upstream } from '../../support/servers/upstream.ts';
import { startService } from '../../support/service.ts';

const LIMITS = `
domain: basic
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 4000000000 } }
`;
const PROTOCOL = 'typed_extension_protocol_options';
const HTTP_OPTIONS = 'envoy.extensions.upstreams.http.v3.HttpProtocolOptions';
/** Envoy's default limit on concurrent calls across all replicas. */
const DEFAULT_MAX_REQUESTS = 1024;
const ANSWERS = 'cluster.application.ratelimit';
const ERRORS = `${ANSWERS}.error`;
const CLIENTS = 12;
const REQUESTS = 2400;

/** Starts an HTTP/2 server that never responds. */
async function startSilent() {
  const server = createServer();
  const sessions = new Set<Http2Session>();
  const silent = { held: 0, port: 0 };
  server.on('session', (session) => sessions.add(session));
  server.on('stream', (stream) => {
    silent.held++;
    stream.on('error', () => {});
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  silent.port = (server.address() as AddressInfo).port;
  const stop = (): void => {
    for (const session of sessions) session.destroy();
    server.close();
  };
  return Object.assign(silent, { [Symbol.dispose]: stop });
}

describeWithEnvoy('a replica that never responds', (envoyPath) => {
  test('does not exhaust the concurrency available to other replicas', async () => {
    await using application = await Upstream.start();
    await using service = await startService({ files: { 'basic.yaml': LIMITS } });
    using silent = await startSilent();
    const weir = [service.ports.grpc, silent.port];
    const bootstrap = createTestBootstrap('basic.yaml', { weir, application: [application.port] });
    const { clusters } = bootstrap.static_resources;
    // Health checks and PINGs are disabled, so Envoy never detects the silent replica.
    const http2 = { explicit_http_config: { http2_protocol_options: {} } };
    const protocol = {
      [HTTP_OPTIONS]: { '@type': `type.googleapis.com/${HTTP_OPTIONS}`, ...http2 },
    };
    for (const cluster of clusters) {
      Object.assign(cluster, { health_checks: [], outlier_detection: null });
      if (cluster.name === 'weir') Object.assign(cluster, { [PROTOCOL]: protocol });
    }
    await using envoy = await Envoy.start(envoyPath, bootstrap);
    const clients: ClientHttp2Session[] = [];
    try {
      for (let i = 0; i < CLIENTS; i++) clients.push(connect(envoy.url).on('error', () => {}));
      for (let i = 0; i < REQUESTS; i++) {
        const client = clients[i % CLIENTS] as ClientHttp2Session;
        client
          .request({ 'x-user-id': 'ann' })
          .on('error', () => {})
          .resume();
      }
      const countCompleted = async () =>
        (await envoy.stat(`${ANSWERS}.ok`)) + (await envoy.stat(ERRORS));
      await until(countCompleted, (count) => count + silent.held >= REQUESTS);
      expect((await countCompleted()) + silent.held).toBe(REQUESTS);
      expect(silent.held).toBeGreaterThan(DEFAULT_MAX_REQUESTS);
      expect(await envoy.stat('cluster.weir.upstream_rq_active_overflow')).toBe(0);
      expect(await envoy.stat(ERRORS)).toBe(0);
    } finally {
      for (const client of clients) client.destroy();
    }
  });
});
