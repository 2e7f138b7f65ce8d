/**
 * Adapts the bootstrap files in `envoy/` for tests. Only the addresses and the timeouts change, so the tests
 * cover the files that users copy.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { parse } from 'yaml';

/** Contains the bootstrap files and `limits/`. */
export const ENVOY_DIR = fileURLToPath(new URL('../../../envoy/', import.meta.url));

/** The names of the bootstrap files. Symbolic links point to gateway files and are skipped. */
export const BOOTSTRAPS = readdirSync(ENVOY_DIR, { withFileTypes: true })
  .filter((entry) => entry.isFile() && entry.name.endsWith('.yaml'))
  .map(({ name }) => name);

/** Maps each cluster name to its loopback ports. Every cluster in the file must be listed. */
export type ClusterPorts = Readonly<Record<string, readonly number[]>>;

interface Named {
  name: string;
}
interface SocketAddress {
  socket_address: { address: string; port_value: number };
}
interface Endpoint {
  endpoint: { address: SocketAddress };
}
interface Cluster extends Named {
  load_assignment: { endpoints: { lb_endpoints: Endpoint[] }[] };
}
interface HttpFilter extends Named {
  typed_config: Record<string, unknown>;
}
interface Listener extends Named {
  address: SocketAddress;
  filter_chains: { filters: { typed_config: { http_filters: HttpFilter[] } }[] }[];
}
/** The fields of `envoy.config.bootstrap.v3.Bootstrap` that tests change. */
export interface Bootstrap {
  admin: { address: SocketAddress };
  static_resources: { listeners: Listener[]; clusters: Cluster[] };
}

export function readBootstrap(file: string): Bootstrap {
  return parse(readFileSync(`${ENVOY_DIR}${file}`, 'utf8')) as Bootstrap;
}

/** With port 0, Envoy picks a free port and reports it through its admin interface. */
function loopback(port: number): SocketAddress {
  return { socket_address: { address: '127.0.0.1', port_value: port } };
}

export interface TestBootstrapOptions {
  /** Keeps the shipped timeouts, for tests in which Envoy must detect a frozen replica. */
  readonly keepsTimeouts?: boolean | undefined;
}

/** Reads a file from `envoy/` and adapts it for a test. */
export function createTestBootstrap(
  file: string,
  ports: ClusterPorts,
  { keepsTimeouts = false }: TestBootstrapOptions = {},
): Bootstrap {
  const bootstrap = readBootstrap(file);
  bootstrap.admin.address = loopback(0);
  const { listeners, clusters } = bootstrap.static_resources;
  for (const cluster of clusters) {
    const clusterPorts = ports[cluster.name];
    if (clusterPorts === undefined)
      throw new Error(`${file}: no test port for cluster ${cluster.name}`);
    const endpoints = clusterPorts.map((port) => ({ endpoint: { address: loopback(port) } }));
    cluster.load_assignment.endpoints = [{ lb_endpoints: endpoints }];
  }
  for (const listener of listeners) listener.address = loopback(0);
  return keepsTimeouts ? bootstrap : lengthenTimeouts(bootstrap);
}

/**
 * Sets every timeout to two minutes. With the shipped values, a 1 s stall of Weir fails the HTTP/2 keepalive, so Envoy
 * closes the connection and fails open for the calls in flight.
 */
export function lengthenTimeouts(bootstrap: Bootstrap): Bootstrap {
  const text = JSON.stringify(bootstrap).replaceAll(/timeout":"[\d.]+s"/g, 'timeout":"120s"');
  return JSON.parse(text) as Bootstrap;
}

/** Sets how long Envoy waits for a rate limit response, such as `0.5s`. */
export function setCallTimeout({ static_resources }: Bootstrap, timeout: string): void {
  for (const { name, typed_config } of static_resources.listeners.flatMap(listHttpFilters)) {
    if (name === 'envoy.filters.http.ratelimit') typed_config['timeout'] = timeout;
  }
}

export function listHttpFilters(listener: Listener): HttpFilter[] {
  return listener.filter_chains.flatMap((chain) =>
    chain.filters.flatMap((filter) => filter.typed_config.http_filters),
  );
}
