/** Gives every panel data: the real fleet as a quota group, behind the example Envoy, under load and scraped by Prometheus. */

import { rmSync } from 'node:fs';
import type { JsonObject } from '@bufbuild/protobuf';
import { startFleet } from '../../monitoring/real-fleet.ts';
import { createDataDirectory } from '../../quota/peers/support/data-directory.ts';
import { pause, until } from '../../support/child.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { freePort } from '../../support/free-ports.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { createTestBootstrap, setCallTimeout } from '../../support/servers/envoy-bootstrap.ts';
import { Prometheus } from '../../support/servers/prometheus.ts';
import { Upstream } from '../../support/servers/upstream.ts';

const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - key: user
    rate_limit: { unit: minute, requests_per_unit: 2000 }
  - key: path
    value: /checkout
    rate_limit: { name: checkout, unit: second, requests_per_unit: 10 }
  - key: path
    value: /search
    shadow_mode: true
    rate_limit: { unit: minute, requests_per_unit: 15 }
  - key: tenant
    rate_limit: { unit: second, requests_per_unit: 50, quota: leased }
  - { key: user, value: monitor, exempt: true }
`,
  // The limits for envoy/basic.yaml.
  'basic.yaml': `domain: basic
descriptors:
  - key: user
    rate_limit: { unit: minute, requests_per_unit: 20, block_for: 1h }
  - key: tenant
    rate_limit: { unit: minute, requests_per_unit: 5000 }
  - key: route
    value: api
    rate_limit: { unit: second, requests_per_unit: 100 }
`,
};

const buildRequest = (domain: string, key: string, value: string) => ({
  domain,
  descriptors: [{ entries: [{ key, value }] }],
});
const USUAL = [
  ...['ann', 'ben', 'eve', 'eve', 'eve', 'eve'].map((user) => buildRequest('shop', 'user', user)),
  ...['/checkout', '/search', '/search'].map((path) => buildRequest('shop', 'path', path)),
  ...['red', 'red', 'blue'].map((tenant) => buildRequest('shop', 'tenant', tenant)),
];
/** A rotation that covers every limit and an occasional misspelled domain. */
const REQUESTS = [
  ...Array.from({ length: 20 }, () => USUAL).flat(),
  buildRequest('shop', 'user', 'monitor'),
  buildRequest('shpo', 'user', 'ann'),
];
/** Longer than a busy machine's delays and shorter than a test. */
const ENVOY_TIMEOUT_MS = 500;
/** The interval between requests. */
const PAUSE_MS = 16;
/** Enough requests to exceed a limit of 20 per minute, even if a minute ends among them. */
const OVER_LIMIT_TURNS = 41;

interface MonitoringFixtureOptions {
  readonly envoy: string;
  readonly prometheus: string;
  /** The scrape interval. */
  readonly interval: string;
  /** The `host:port` of additional replicas without traffic. */
  readonly others?: readonly string[];
}

export async function startMonitoringFixture(options: MonitoringFixtureOptions) {
  await using started = new AsyncDisposableStack();
  const data = started.adopt(createDataDirectory('weir-'), (path) =>
    rmSync(path, { recursive: true }),
  );
  const application = started.use(await Upstream.start());
  const voters = [await freePort(), await freePort(), await freePort()];
  const env = {
    ADMIN_PORT: '',
    REDIS_TIMEOUT: 'auto',
    EVENTS_STREAM: 'weir:events',
    METRICS_LIMITED_KEYS_MAX: '10',
    QUOTA_PEERS: voters.map((port, n) => `voter-${n + 1}=127.0.0.1:${port}`).join(),
    QUOTA_INSECURE: 'true',
  };
  const fleet = started.use(await startFleet({ files: FILES, env, replicas: [] }));
  const startVoter = (id: string) =>
    fleet.start({ env: { QUOTA_NODE_ID: id, QUOTA_DATA_DIR: `${data}/${id}` } });
  const replicas = await Promise.all(voters.map((_, n) => startVoter(`voter-${n + 1}`)));
  const readLeaders = () =>
    Promise.all(replicas.map(({ service }) => service.metricSum('weir_quota_leader')));
  await until(readLeaders, (leaders) => leaders.includes(1));
  const ports = replicas.map(({ service }) => service.ports);
  const clients = ports.map(({ grpc }) => started.use(new RlsClient(grpc)));
  const bootstrap = createTestBootstrap('basic.yaml', {
    weir: ports.map(({ grpc }) => grpc),
    application: [application.port],
  });
  setCallTimeout(bootstrap, `${ENVOY_TIMEOUT_MS / 1000}s`);
  const envoy = started.use(await Envoy.start(options.envoy, bootstrap));
  const targets = {
    weir: [...ports.map(({ metrics }) => `127.0.0.1:${metrics}`), ...(options.others ?? [])],
    envoy: [new URL(envoy.admin).host],
  };
  const { interval } = options;
  const prometheus = started.use(await Prometheus.start(options.prometheus, { targets, interval }));
  const resources = started.move();
  let isFirstLoad = true;
  return {
    redis: fleet.server,
    prometheus,
    async sendTraffic(durationMs: number): Promise<void> {
      let next = 0;
      const timer = setInterval(() => {
        for (const client of clients) {
          void client.shouldRateLimit(REQUESTS[next % REQUESTS.length] as JsonObject);
          next += 1;
        }
      }, PAUSE_MS);
      const endsAt = performance.now() + durationMs;
      // However slow the machine is, the first load sends every kind of request and exceeds a limit behind Envoy.
      const isIncomplete = (turn: number): boolean =>
        isFirstLoad && (turn < OVER_LIMIT_TURNS || next < REQUESTS.length);
      for (let turn = 0; performance.now() < endsAt || isIncomplete(turn); turn += 1) {
        // Each user sends one request, except eve, who exceeds the limit.
        const user = turn < OVER_LIMIT_TURNS || turn % 10 === 0 ? 'eve' : `user${turn}`;
        await envoy.get('/', { 'x-user-id': user, 'x-tenant-id': 'red' });
        await pause(PAUSE_MS);
      }
      clearInterval(timer);
      isFirstLoad = false;
    },
    /** Replaces a text in a limits file on every replica. */
    edit(file: keyof typeof FILES, text: string, replacement: string): void {
      for (const { service } of replicas)
        service.write(file, FILES[file].replace(text, replacement));
    },
    /** Freezes all replicas until Envoy fails open. */
    async hang(): Promise<void> {
      for (const { child } of replicas) child?.signal('SIGSTOP');
      await envoy.get('/', { 'x-user-id': 'ann' });
      for (const { child } of replicas) child?.signal('SIGCONT');
    },
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}
