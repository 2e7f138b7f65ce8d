/** Builds one Envoy from `envoy/basic.yaml`, with a listener for each situation in docs/guides/security.md. */
import { PEMS } from '../../../support/docs/certificates.ts';
import { buildLoadAssignment } from '../../../support/servers/adapt-bootstrap.ts';
import {
  type Bootstrap,
  createTestBootstrap,
  listHttpFilters,
} from '../../../support/servers/envoy-bootstrap.ts';
import { getConnectionConfig, type Listener } from '../../../support/servers/envoy-listeners.ts';

const FILTER = 'envoy.filters.http.ratelimit';
const TYPES = 'type.googleapis.com/envoy.extensions';
/** Longer than REQUEST_KEY_BYTES_MAX. */
const LONG_KEY = 'k'.repeat(5000);
/** Generous, so that only the `late` edge times out. */
const TIMEOUT = '15s';

/** Every request sends 0 in this header. Only the `cheap` edge uses it. */
export const COST_HEADER = 'x-cost';

type Fields = Record<string, unknown>;

export interface Edge {
  readonly domain: string;
  /** Defaults to `weir`. */
  readonly cluster?: keyof typeof CLUSTERS;
  /** The descriptor key. Defaults to `user`. */
  readonly key?: string;
  /** The header that identifies the user. Defaults to `x-user-id`. */
  readonly header?: string;
  readonly timeout?: string;
  /** The header that sets the request's hits. */
  readonly costHeader?: string;
}

export const EDGES = {
  shop: { domain: 'shop' },
  late: { domain: 'shop', timeout: '0.1s' },
  unreachable: { domain: 'shop', cluster: 'unreachable' },
  crowded: { domain: 'shop', cluster: 'crowded' },
  latecomer: { domain: 'shop', cluster: 'latecomer' },
  refused: { domain: 'shop', key: LONG_KEY },
  misspelt: { domain: 'Shop' },
  otherKey: { domain: 'shop', key: 'customer' },
  broken: { domain: 'broken', cluster: 'lonely' },
  edited: { domain: 'edited' },
  byPath: { domain: 'shop', header: ':path' },
  steered: { domain: 'shop', cluster: 'steered' },
  cheap: { domain: 'shop', costHeader: COST_HEADER },
  shadow: { domain: 'shadow' },
  seconds: { domain: 'seconds' },
  open: { domain: 'open' },
  error: { domain: 'error' },
  inMemory: { domain: 'shop', cluster: 'lonely' },
  inMemoryToo: { domain: 'shop', cluster: 'trusted' },
  leaderless: { domain: 'leased', cluster: 'lonely' },
  leased: { domain: 'leased' },
  leasedToo: { domain: 'leased', cluster: 'trusted' },
  ended: { domain: 'shop', cluster: 'ended' },
  untrusted: { domain: 'shop', cluster: 'untrusted' },
  stranger: { domain: 'shop', cluster: 'stranger' },
} as const satisfies Record<string, Edge>;
export type EdgeName = keyof typeof EDGES;

export interface WeirPorts {
  readonly weir: number;
  readonly lonely: number;
  readonly secured: number;
  readonly steered: number;
  readonly nobody: number;
}

interface Cluster {
  readonly to: keyof WeirPorts;
  readonly isChecked?: boolean;
  readonly more?: Fields;
}

/** Only `unreachable` has health checks, so Envoy never ejects the other clusters' hosts. */
const CLUSTERS = {
  weir: { to: 'weir' },
  lonely: { to: 'lonely' },
  unreachable: { to: 'nobody', isChecked: true },
  crowded: { to: 'weir', more: { circuit_breakers: { thresholds: [{ max_requests: 0 }] } } },
  latecomer: { to: 'lonely' },
  steered: { to: 'steered' },
  trusted: { to: 'secured', more: buildTlsSocket('envoy') },
  ended: { to: 'secured', more: buildTlsSocket('envoy', 'renewed/old-ca') },
  untrusted: { to: 'secured', more: buildTlsSocket('renewed/kept') },
  stranger: { to: 'secured', more: buildTlsSocket('stranger') },
} satisfies Record<string, Cluster>;

/** Without `ca`, Envoy accepts any server certificate. */
function buildTlsSocket(name: string, ca?: string): Fields {
  const file = (path: string): Fields => ({ filename: `${PEMS}${path}.pem` });
  const context = {
    alpn_protocols: ['h2'],
    tls_certificates: [{ certificate_chain: file(name), private_key: file(`${name}.key`) }],
    ...(ca === undefined ? {} : { validation_context: { trusted_ca: file(ca) } }),
  };
  const typed_config = {
    '@type': `${TYPES}.transport_sockets.tls.v3.UpstreamTlsContext`,
    common_tls_context: context,
  };
  return { transport_socket: { name: 'envoy.transport_sockets.tls', typed_config } };
}

export function getCluster(edge: EdgeName): string {
  return (EDGES[edge] as Edge).cluster ?? 'weir';
}

export function getService(edge: EdgeName): keyof WeirPorts {
  return (CLUSTERS[(EDGES[edge] as Edge).cluster ?? 'weir'] as Cluster).to;
}

export function buildEdgesBootstrap(ports: WeirPorts, application: number): Bootstrap {
  const bootstrap = createTestBootstrap('basic.yaml', { weir: [0], application: [application] });
  const resources = bootstrap.static_resources;
  const [listener] = resources.listeners;
  const [toApplication, toWeir] = resources.clusters;
  if (listener === undefined || toApplication === undefined || toWeir === undefined) {
    throw new Error('basic.yaml must have a listener and two clusters');
  }
  resources.listeners = Object.entries(EDGES).map(([name, edge]) =>
    createListener(listener, name, edge),
  );
  const toServices = Object.entries(CLUSTERS).map(([name, cluster]: [string, Cluster]) => {
    const load_assignment = buildLoadAssignment('weir', [ports[cluster.to]]);
    const copy = { ...toWeir, load_assignment };
    const unchecked = { health_checks: [], outlier_detection: undefined };
    return { ...copy, ...(cluster.isChecked === true ? {} : unchecked), ...cluster.more, name };
  });
  resources.clusters = [toApplication, ...toServices];
  return bootstrap;
}

function createListener(template: Listener, name: string, edge: Edge): Listener {
  const listener = { ...structuredClone(template), name };
  const { virtual_hosts } = getConnectionConfig(listener).route_config;
  const routes = virtual_hosts.flatMap((host) => host.routes as Route[]);
  const user = { header_name: edge.header ?? 'x-user-id', descriptor_key: edge.key ?? 'user' };
  const actions = [{ request_headers: user }];
  for (const routeEntry of routes)
    routeEntry.typed_per_filter_config = { [FILTER]: buildRouteConfig(actions, edge.costHeader) };
  for (const { name: filter, typed_config } of listHttpFilters(listener)) {
    if (filter !== FILTER) continue;
    typed_config['domain'] = edge.domain;
    typed_config['timeout'] = edge.timeout ?? TIMEOUT;
    const { grpc_service } = typed_config['rate_limit_service'] as { grpc_service: Fields };
    grpc_service['envoy_grpc'] = { cluster_name: edge.cluster ?? 'weir' };
  }
  return listener;
}

function buildRouteConfig(actions: readonly Fields[], costHeader: string | undefined): Fields {
  const hits_addend = costHeader === undefined ? undefined : { format: `%REQ(${costHeader})%` };
  const rate_limits = [{ actions, hits_addend }];
  return { '@type': `${TYPES}.filters.http.ratelimit.v3.RateLimitPerRoute`, rate_limits };
}

interface Route {
  typed_per_filter_config?: Fields;
}
