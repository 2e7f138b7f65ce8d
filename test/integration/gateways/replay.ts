/** Runs a real Envoy on the resources that a control plane generated. Only addresses, secrets and timeouts change. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { type IncomingMessage, request as sendHttp } from 'node:http';
import { request as sendHttps } from 'node:https';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { PEMS } from '../../support/docs/certificates.ts';
import { startApplication } from '../../support/servers/application.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { lengthenTimeouts } from '../../support/servers/envoy-bootstrap.ts';
import { GENERATION_PATH } from '../../support/servers/upstream.ts';
import { SampleClient } from './sample-client.ts';
import { findGuideBlock, type Gateway, type Resource } from './scenarios.ts';

const PORTS: Readonly<Record<string, number>> = { 'http:': 80, 'https:': 443 };
/** Matches the names that the gateways give Weir's cluster. */
const WEIR_CLUSTER = /^(?:weir|ratelimit_cluster|outbound\|8081\|\|weir\.weir\..*)$/;

const toPemFile = (name: string) => ({ filename: `${PEMS}${name}.pem` });
const toLoopback = (port: number) => ({
  socket_address: { address: '127.0.0.1', port_value: port },
});

/** Replaces the secrets that the control plane would serve with test certificates. */
function inlineSecrets({ typed_config: config }: Resource, identity: 'server' | 'envoy'): void {
  const context = config.common_tls_context;
  delete context.tls_certificate_sds_secret_configs;
  context.tls_certificates = [
    { certificate_chain: toPemFile(identity), private_key: toPemFile(`${identity}.key`) },
  ];
  if (context.validation_context) context.validation_context.trusted_ca = toPemFile('ca');
}

function toStaticListener(listener: Resource, routeConfigs: readonly Resource[]): Resource {
  const chains = [
    ...(listener.filter_chains ?? []),
    ...[listener.default_filter_chain ?? []].flat(),
  ];
  for (const { filters, transport_socket: socket } of chains) {
    if (socket) inlineSecrets(socket, 'server');
    const { typed_config: connection } = filters.at(-1);
    const routes = routeConfigs.find(({ name }) => name === connection.rds.route_config_name);
    connection.route_config = { ...routes, validate_clusters: true };
    delete connection.rds;
  }
  const name = String(listener.address.socket_address.port_value);
  return { ...listener, name, address: toLoopback(0) };
}

function toStaticCluster(cluster: Resource, port: number): Resource {
  const { cluster_type: _type, eds_cluster_config: _eds, ...rest } = cluster;
  if (cluster.transport_socket) inlineSecrets(cluster.transport_socket, 'envoy');
  const endpoints = [
    { load_balancing_weight: 1, lb_endpoints: [{ endpoint: { address: toLoopback(port) } }] },
  ];
  return { ...rest, type: 'STATIC', load_assignment: { cluster_name: cluster.name, endpoints } };
}

/** Each listener is named after its recorded port. */
export function toBootstrap(
  recording: Resource,
  weirPort: number,
  applicationPort: number,
): Resource {
  const { Listener, RouteConfiguration, Cluster } = structuredClone(recording);
  const listeners = Listener.filter(({ address }: Resource) =>
    Object.values(PORTS).includes(address.socket_address.port_value),
  ).map((listener: Resource) => toStaticListener(listener, RouteConfiguration));
  const clusters = Cluster.map((cluster: Resource) =>
    toStaticCluster(cluster, WEIR_CLUSTER.test(cluster.name) ? weirPort : applicationPort),
  );
  return lengthenTimeouts({
    admin: { address: toLoopback(0) },
    static_resources: { listeners, clusters },
  });
}

/** Counts the calls that Weir's replicas have finished. */
export async function countCalls({ admin }: Envoy): Promise<number> {
  const { cluster_statuses: clusters } = (await (
    await fetch(`${admin}/clusters?format=json`)
  ).json()) as Resource;
  const stats: Resource[] = clusters
    .find(({ name }: Resource) => WEIR_CLUSTER.test(name))
    .host_statuses.flatMap((host: Resource) => host.stats);
  const read = (name: string): number =>
    stats
      .filter((stat) => stat.name === name)
      .reduce((sum, { value = 0 }) => sum + Number(value), 0);
  return read('rq_total') - read('rq_active');
}

export class ReplayedGateway {
  readonly #envoy: Envoy;

  private constructor(envoy: Envoy) {
    this.#envoy = envoy;
  }

  /** The gateway stops when the test finishes. */
  static async start(envoyPath: string, recording: Resource, weirPort: number) {
    const { port: applicationPort } = await startApplication();
    const bootstrap = toBootstrap(recording, weirPort, applicationPort);
    const envoy = await Envoy.start(envoyPath, bootstrap);
    onTestFinished(() => envoy[Symbol.asyncDispose]());
    return new ReplayedGateway(envoy);
  }

  #findPort(protocol: string): string {
    return new URL(this.#envoy.urls.get(String(PORTS[protocol])) as string).port;
  }

  /** Repeats a sample request of the manual over plain HTTP, and describes the result in the manual's notation. */
  async runSample(host: string, text: string): Promise<string> {
    using client = new SampleClient(`http://127.0.0.1:${this.#findPort('http:')}`, { host });
    return await client.run(text);
  }

  /** Resolves with the response headers. The caller must consume or destroy the body. */
  async open(url: string, headers: Record<string, string>): Promise<IncomingMessage> {
    const { protocol, host, pathname } = new URL(url);
    const method = pathname === GENERATION_PATH ? 'POST' : 'GET';
    const request = (protocol === 'https:' ? sendHttps : sendHttp)({
      host: '127.0.0.1',
      port: this.#findPort(protocol),
      method: 'access-control-request-method' in headers ? 'OPTIONS' : method,
      path: pathname,
      headers: { host, ...headers },
      rejectUnauthorized: false,
      agent: false,
    });
    return (await once(request.end(), 'response'))[0];
  }

  /** Sends requests one after another, and returns their statuses. */
  async send(count: number, url: string, headers: Record<string, string> = {}): Promise<number[]> {
    const statuses: number[] = [];
    for (let sent = 0; sent < count; sent++) {
      const response = await this.open(url, headers);
      await once(response.resume(), 'end');
      statuses.push(response.statusCode as number);
    }
    return statuses;
  }

  /** Like `send`, for a route that reports a cost after each allowed response. Waits for each report. */
  async sendReported(count: number, url: string, headers: Record<string, string>) {
    const statuses: number[] = [];
    for (let sent = 0; sent < count; sent++) {
      const before = await countCalls(this.#envoy);
      const [status] = await this.send(1, url, headers);
      statuses.push(status as number);
      if (status !== 429) await expect.poll(() => countCalls(this.#envoy)).toBe(before + 2);
    }
    return statuses;
  }

  /** Disconnects requests that hold concurrency slots, and waits until Weir has released every slot. */
  async disconnect(responses: readonly IncomingMessage[]): Promise<void> {
    const before = await countCalls(this.#envoy);
    for (const response of responses) response.destroy();
    await expect.poll(() => countCalls(this.#envoy)).toBe(before + responses.length);
  }

  /** Runs the check at the end of a guide with curl, and returns its output. */
  async runGuideCheck(gateway: Gateway): Promise<string> {
    const redirects = Object.entries(PORTS).map(
      ([protocol, port]) => `connect-to = ":${port}:127.0.0.1:${this.#findPort(protocol)}"\n`,
    );
    const home = createLimitsDirectory({ '.curlrc': `insecure\n${redirects.join('')}` });
    const env = { PATH: process.env['PATH'], CURL_HOME: home };
    const script = findGuideBlock(gateway, 'for url in');
    return (await promisify(execFile)('sh', ['-c', script], { env })).stdout;
  }
}
