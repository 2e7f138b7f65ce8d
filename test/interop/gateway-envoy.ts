/**
 * Reproduces the Envoy configuration that Envoy Gateway generates for global rate limits, with one listener for each of
 * three domains.
 */
import { fileURLToPath } from 'node:url';
import {
  type Bootstrap,
  createTestBootstrap,
  listHttpFilters,
} from '../support/servers/envoy-bootstrap.ts';
import { getConnectionConfig } from '../support/servers/envoy-listeners.ts';

const PEMS = fileURLToPath(new URL('../protocol/tls/', import.meta.url));
const TYPES = 'type.googleapis.com/envoy.extensions';
const FILTER = 'envoy.filters.http.ratelimit';
const CLUSTER = 'ratelimit_cluster';

const CHECKOUT = 'httproute/shop/checkout/rule/0/match/0/pay_example_org';
const CHAT = 'httproute/ai/chat/rule/0/match/0/*';
const PER_IP = 'shop/per-ip/rule/0';

const selfEntry = (key: string) => ({ key, value: key });
const limit = (requestsPerUnit: number, unit: string) => ({ rateLimit: { requestsPerUnit, unit } });

/** Returns the limits that Envoy Gateway generates from policies. `perUser` is the checkout limit per minute. */
export function gatewayLimits(perUser: number, ...moreRoutes: readonly object[]): object[] {
  const users = {
    ...selfEntry('rule-0-match-0'),
    descriptors: [{ key: 'rule-0-match-1', ...limit(perUser, 'MINUTE') }],
  };
  const all = { ...selfEntry('rule-1-match--1'), ...limit(1000, 'SECOND') };
  const address = { key: 'remote_address', shadowMode: true, ...limit(1, 'HOUR') };
  const network = {
    key: 'masked_remote_address',
    value: '10.0.0.0/8',
    shadowMode: true,
    descriptors: [address],
  };
  const tokens = { key: 'rule-0-match-0', ...limit(1000, 'HOUR') };
  const named = (name: string, ...descriptors: readonly object[]) => ({
    name,
    domain: name,
    descriptors,
  });
  return [
    named(
      'edge/public/https',
      { ...selfEntry(CHECKOUT), descriptors: [users, all] },
      ...moreRoutes,
    ),
    named('shop/per-ip', { ...selfEntry(PER_IP), descriptors: [network] }),
    named('edge/public/ai', { ...selfEntry(CHAT), descriptors: [tokens] }),
  ];
}

type Fields = Record<string, unknown>;

const named = (name: string): Fields => ({
  generic_key: { descriptor_key: name, descriptor_value: name },
});
const header = (name: string, descriptor_key: string): Fields => ({
  request_headers: { header_name: name, descriptor_key },
});
const PLAN = {
  header_value_match: {
    descriptor_key: 'rule-0-match-0',
    descriptor_value: 'rule-0-match-0',
    headers: [{ name: 'x-plan', string_match: { exact: 'trial' } }],
  },
};
const CHAT_ACTIONS = [named(CHAT), header('x-tenant', 'rule-0-match-0')];

/** The route's `rate_limits` for each domain. */
const DOMAINS: Readonly<Record<string, readonly Fields[]>> = {
  'edge/public/https': [
    { actions: [named(CHECKOUT), PLAN, header('x-user-id', 'rule-0-match-1')] },
    { actions: [named(CHECKOUT), named('rule-1-match--1')] },
  ],
  'shop/per-ip': [
    {
      actions: [
        named(PER_IP),
        { masked_remote_address: { v4_prefix_mask_len: 8 } },
        { remote_address: {} },
      ],
    },
  ],
  // A zero-hit check precedes the stream, and its tokens are charged afterward.
  'edge/public/ai': [
    { actions: CHAT_ACTIONS, hits_addend: { number: 0 } },
    {
      actions: CHAT_ACTIONS,
      hits_addend: { format: '%DYNAMIC_METADATA(token.usage:total)%' },
      apply_on_stream_done: true,
    },
  ],
};

/** Each listener is named after its domain. `weir` and `application` are loopback ports. */
export function gatewayBootstrap(weir: number, application: number): Bootstrap {
  const bootstrap = createTestBootstrap('token-quota.yaml', {
    weir: [weir],
    application: [application],
  });
  const resources = bootstrap.static_resources;
  const [template] = resources.listeners;
  const [toApplication, toWeir] = resources.clusters;
  if (template === undefined || toApplication === undefined || toWeir === undefined) {
    throw new Error('token-quota.yaml must have a listener and two clusters');
  }
  resources.listeners = Object.entries(DOMAINS).map(([domain, rate_limits]) => {
    const listener = { ...structuredClone(template), name: domain };
    // Lets the test set the client address.
    getConnectionConfig(listener).xff_num_trusted_hops = 1;
    for (const { typed_config } of listener.filter_chains.flatMap((chain) => chain.filters)) {
      for (const route of listRoutes(typed_config)) {
        const type = `${TYPES}.filters.http.ratelimit.v3.RateLimitPerRoute`;
        route.typed_per_filter_config = { [FILTER]: { '@type': type, rate_limits } };
      }
    }
    for (const { name, typed_config } of listHttpFilters(listener)) {
      if (name !== FILTER) continue;
      Object.assign(typed_config, { domain, enable_x_ratelimit_headers: 'DRAFT_VERSION_03' });
      const grpc_service = { envoy_grpc: { cluster_name: CLUSTER } };
      typed_config['rate_limit_service'] = { transport_api_version: 'V3', grpc_service };
    }
    return listener;
  });
  resources.clusters = [toApplication, gatewayCluster(toWeir.load_assignment)];
  return bootstrap;
}

type Cluster = Bootstrap['static_resources']['clusters'][number];

/** Uses a client certificate and TLS up to 1.3, and does not set `alpn_protocols`. */
function gatewayCluster(load_assignment: Cluster['load_assignment']): Cluster {
  const file = (name: string): Fields => ({ filename: `${PEMS}${name}.pem` });
  const options = `${TYPES}.upstreams.http.v3.HttpProtocolOptions`;
  const cluster = {
    name: CLUSTER,
    type: 'STRICT_DNS',
    connect_timeout: '10s',
    load_assignment: { ...load_assignment, cluster_name: CLUSTER },
    typed_extension_protocol_options: {
      'envoy.extensions.upstreams.http.v3.HttpProtocolOptions': {
        '@type': options,
        explicit_http_config: { http2_protocol_options: {} },
      },
    },
    transport_socket: {
      name: 'envoy.transport_sockets.tls',
      typed_config: {
        '@type': `${TYPES}.transport_sockets.tls.v3.UpstreamTlsContext`,
        common_tls_context: {
          tls_params: { tls_maximum_protocol_version: 'TLSv1_3' },
          tls_certificates: [{ certificate_chain: file('envoy'), private_key: file('envoy.key') }],
          validation_context: { trusted_ca: file('ca') },
        },
      },
    },
  };
  return cluster;
}

interface Route {
  typed_per_filter_config?: Fields;
}

function listRoutes(manager: unknown): Route[] {
  const { route_config } = manager as { route_config: { virtual_hosts: { routes: Route[] }[] } };
  return route_config.virtual_hosts.flatMap(({ routes }) => routes);
}
