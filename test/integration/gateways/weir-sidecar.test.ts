/** Runs the filter of istio.yaml against two replicas, each behind an Envoy that has the patch for Weir's sidecar. */
import { once } from 'node:events';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startApplication } from '../../support/servers/application.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import {
  createTestBootstrap,
  lengthenTimeouts,
  listHttpFilters,
} from '../../support/servers/envoy-bootstrap.ts';
import { startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { type Resource, readObjects } from './scenarios.ts';

const [FILTER, SIDECAR] = readObjects('k8s/gateways/istio.yaml')
  .filter(({ kind }) => kind === 'EnvoyFilter')
  .map(({ spec }) => spec.configPatches[0].patch.value.typed_config);
const REQUESTS = 40;
const USER = { 'x-user-id': 'ann' };
const LIMITS = `domain: istio
descriptors: [{ key: user, rate_limit: { unit: day, requests_per_unit: ${REQUESTS} } }]`;

const toLoopback = (port: number) => ({
  socket_address: { address: '127.0.0.1', port_value: port },
});

function buildSidecar(port: number): { listener: Resource; cluster: Resource } {
  const name = String(port);
  const routes = [{ match: { prefix: '/' }, route: { cluster: name } }];
  const router = 'type.googleapis.com/envoy.extensions.filters.http.router.v3.Router';
  const manager = {
    ...SIDECAR,
    stat_prefix: name,
    route_config: { virtual_hosts: [{ name, domains: ['*'], routes }] },
    http_filters: [{ name: 'router', typed_config: { '@type': router } }],
  };
  const filter_chains = [{ filters: [{ name: 'manager', typed_config: manager }] }];
  const endpoints = [{ lb_endpoints: [{ endpoint: { address: toLoopback(port) } }] }];
  return {
    listener: { name, address: toLoopback(0), filter_chains },
    cluster: {
      name,
      http2_protocol_options: {},
      load_assignment: { cluster_name: name, endpoints },
    },
  };
}

describeWithEnvoy('Weir behind Istio sidecars', (envoyPath) => {
  async function startEnvoy(bootstrap: Resource): Promise<Envoy> {
    const envoy = await Envoy.start(envoyPath, lengthenTimeouts(bootstrap));
    onTestFinished(() => envoy[Symbol.asyncDispose]());
    return envoy;
  }

  async function startWeir(options: { redisPort?: number; env?: Record<string, string> } = {}) {
    const weir = await startService({ files: { 'istio.yaml': LIMITS }, ...options });
    onTestFinished(() => weir[Symbol.asyncDispose]());
    return weir;
  }

  async function startGateway(replicaPorts: readonly number[]): Promise<Envoy> {
    const parts = replicaPorts.map(buildSidecar);
    const sidecars = await startEnvoy({
      admin: { address: toLoopback(0) },
      static_resources: {
        listeners: parts.map(({ listener }) => listener),
        clusters: parts.map(({ cluster }) => cluster),
      },
    });
    const bootstrap: Resource = createTestBootstrap('basic.yaml', {
      application: [(await startApplication()).port],
      weir: [...sidecars.urls.values()].map((url) => Number(new URL(url).port)),
    });
    const { listeners, clusters } = bootstrap.static_resources;
    // Istio has no active health checks.
    for (const cluster of clusters) delete cluster.health_checks;
    const filter: Resource = listHttpFilters(listeners[0]).find(({ name }) =>
      name.endsWith('ratelimit'),
    );
    filter.typed_config = structuredClone(FILTER);
    filter.typed_config.rate_limit_service.grpc_service.envoy_grpc.cluster_name = 'weir';
    return startEnvoy(bootstrap);
  }

  test('the other replica counts the calls to a crashed one, once each', async () => {
    await ensureTimeInWindow(86_400, 120);
    const gateway = await startGateway([await freePort(), (await startWeir()).ports.grpc]);
    const statuses = await gateway.statuses(REQUESTS + 1, '/', USER);
    expect(statuses).toEqual([...Array(REQUESTS).fill(200), 429]);
    expect(await gateway.stat('cluster.weir.upstream_rq_retry')).toBeGreaterThan(0);
  });

  test('a call that Weir may have counted is not retried', async () => {
    // This replica dies after it has read a call. The other one returns UNAVAILABLE, because its Redis is down.
    const dying = createServer().on('stream', (stream) => {
      stream.resume().on('end', () => stream.session?.destroy());
    });
    await once(dying.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void dying.close());
    const weir = await startWeir({
      redisPort: await freePort(),
      env: { STORE_FAILURE_MODE: 'error' },
    });
    const gateway = await startGateway([(dying.address() as AddressInfo).port, weir.ports.grpc]);
    await gateway.statuses(REQUESTS, '/', USER);
    expect(await gateway.stat('cluster.application.ratelimit.error')).toBe(REQUESTS);
    expect(await gateway.stat('cluster.weir.upstream_rq_retry')).toBe(0);
  });
});
