/** Changes that several tests make to a bootstrap before Envoy gets it. */
import { type Bootstrap, listHttpFilters } from './envoy-bootstrap.ts';
import {
  applyRecipe,
  cloneListener,
  getConnectionConfig,
  type Listener,
} from './envoy-listeners.ts';

export function buildLoadAssignment(name: string, ports: readonly number[], address = '127.0.0.1') {
  const lb_endpoints = ports.map((port_value) => ({
    endpoint: { address: { socket_address: { address, port_value } } },
  }));
  return { cluster_name: name, endpoints: [{ lb_endpoints }] };
}

/** Sets fields of the first rate limit filter. */
export function configureFilter({ static_resources }: Bootstrap, fields: object): void {
  const filters = static_resources.listeners.flatMap(listHttpFilters);
  const filter = filters.find(({ name }) => name === 'envoy.filters.http.ratelimit');
  Object.assign(filter?.typed_config as object, fields);
}

/** Replaces the listeners with one for each domain, which has the Envoy configuration of a recipe. Returns them. */
export function useRecipes(
  { static_resources }: Bootstrap,
  recipes: readonly { domain: string; envoy: string }[],
): Listener[] {
  const template = static_resources.listeners[0] as Listener;
  static_resources.listeners = recipes.map(({ domain, envoy }) => {
    const listener = cloneListener(domain, template);
    applyRecipe(listener, envoy);
    return listener;
  });
  return static_resources.listeners;
}

/** Exports this percentage of Envoy's traces to a collector's port. */
export function addTracing({ static_resources }: Bootstrap, port: number, percent = 100): void {
  const load_assignment = buildLoadAssignment('collector', [port]);
  static_resources.clusters.push({ name: 'collector', load_assignment });
  const uri = `http://127.0.0.1:${port}/v1/traces`;
  const typed_config = {
    '@type': 'type.googleapis.com/envoy.config.trace.v3.OpenTelemetryConfig',
    service_name: 'edge',
    http_service: { http_uri: { uri, cluster: 'collector', timeout: '5s' } },
  };
  const provider = { name: 'envoy.tracers.opentelemetry', typed_config };
  const tracing = { provider, random_sampling: { value: percent } };
  Object.assign(getConnectionConfig(static_resources.listeners[0] as Listener), { tracing });
}
