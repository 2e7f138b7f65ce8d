/** Filter chains, and the checks of a rate limit filter that don't depend on routes. */
import { DUMP_ADVICE, type Findings } from './findings.ts';
import { readEnum } from './known-fields.ts';
import { Message } from './message.ts';

export interface Clusters {
  /** Returns every cluster that `reference` may mean by this name. */
  readonly find: (name: string, reference: Message) => readonly Message[];
  /** False if the proxy has other clusters that the input doesn't show. */
  readonly isComplete: boolean;
  /** Returns how a cluster contradicts a Service in the input, or null. Only patches have this check. */
  readonly findMismatch?: (name: string, cluster: Message | undefined) => string | null;
}

/** The filters that a request passes, and its possible routes. Every kind of input is reduced to chains. */
export interface Chain {
  /** What `name` names. */
  readonly kind: 'Listener' | 'EnvoyFilter' | 'EnvoyPatchPolicy';
  readonly name: string;
  /** The HTTP connection manager. Absent for patches and network filters. */
  readonly manager?: Message;
  readonly filters: readonly Message[];
  /** Absent if `filters` are network filters. */
  readonly routeConfig?: Message;
  readonly clusters: Clusters;
  /** For patches: `filters` run before all of the gateway's own filters. */
  readonly runsFirst?: boolean;
  /** Set if `routeConfig` is a separate resource, whose name other proxies in the input may use too. */
  readonly routesName?: string | undefined;
  /** The chain may have a rate limit filter that the check cannot interpret. */
  readonly hasHiddenFilter?: boolean;
}

export interface RateLimitFilter {
  /** The element of the chain's `filters`. */
  readonly message: Message;
  readonly name: string;
  readonly config: Message;
  readonly isDisabled: boolean;
  /** A matcher can skip the filter. */
  readonly isConditional: boolean;
  /** `request_quota_mode: CHECK`: calls before the response charge nothing. */
  readonly onlyChecks: boolean;
  /** `stream_done_quota_mode: CONSUME`: calls after the response are reported costs. */
  readonly consumes: boolean;
  /** The cluster or address that the filter calls. */
  readonly service: string;
}

/** The denominators of a FractionalPercent other than the default, HUNDRED. */
const UNITS_PER_PERCENT: ReadonlyMap<string, number> = new Map([
  ['TEN_THOUSAND', 100],
  ['MILLION', 10_000],
]);

/** The cluster in which Envoy Gateway runs the rate limit service of its policies. */
export const GATEWAY_CLUSTER = 'ratelimit_cluster';
export const FILTER_TYPE = /\.rate_?limit\.v\d\w*\.RateLimit$/;

/** Returns null for any other kind of filter. Before Envoy's v3 API, only the name identified a filter. */
export function readFilter(filter: Message): RateLimitFilter | null {
  const name = filter.getText('name');
  const outer = filter.getChild('typed_config') ?? filter.getChild('config');
  const isConditional = outer?.type.endsWith('.ExtensionWithMatcher') === true;
  const config = isConditional ? outer?.getChild('extension_config', 'typed_config') : outer;
  if (config === undefined) return null;
  if (!(config.type === '' ? /\.rate_?limit$/.test(name) : FILTER_TYPE.test(config.type)))
    return null;
  const grpc = config.getChild('rate_limit_service', 'grpc_service');
  const service =
    grpc?.getChild('envoy_grpc')?.getText('cluster_name') ??
    grpc?.getChild('google_grpc')?.getText('target_uri');
  return {
    message: filter,
    name,
    config,
    isDisabled: filter.isTrue('disabled'),
    isConditional,
    onlyChecks: readEnum(config, 'request_quota_mode') === 'CHECK',
    consumes: readEnum(config, 'stream_done_quota_mode') === 'CONSUME',
    service: service ?? '',
  };
}

export function checkFilter(filter: RateLimitFilter, chain: Chain, findings: Findings): void {
  const { config, service } = filter;
  if (service === '' || config.getText('domain') === '')
    findings.add(
      'invalid',
      config,
      'Envoy rejects this filter, so it limits nothing. Set both domain and rate_limit_service.grpc_service',
    );
  else checkClusters(filter, chain, findings);
  const last = chain.manager && chain.filters.at(-1);
  if (last !== undefined && readFilter(last)?.config === config)
    findings.add(
      'invalid',
      last,
      'the rate limit filter is last, so Envoy rejects the listener. Move the filter before the router',
    );
  if (filter.isConditional)
    findings.add(
      'assumed',
      filter.message,
      'the requests for which this matcher skips the filter are not limited',
    );
  checkResponseConsumer(filter, findings);
  const type = config.getText('request_type');
  if (type === 'internal' || type === 'external')
    findings.add(
      'evasion',
      config,
      `the filter limits only ${type} requests. To limit all requests, remove request_type`,
    );
  for (const field of ['filter_enabled', 'filter_enforced']) {
    const fraction = config.getChild(field, 'default_value');
    if (fraction === undefined) continue;
    const percent =
      Number(fraction.getText('numerator')) /
      (UNITS_PER_PERCENT.get(fraction.getText('denominator').toUpperCase()) ?? 1);
    if (percent >= 100) continue;
    findings.add(
      'unverified',
      fraction,
      `${field} is ${percent}% unless a runtime setting overrides it, so the other requests are not limited. To limit all requests, remove ${field}`,
    );
  }
}

function checkResponseConsumer({ config, onlyChecks }: RateLimitFilter, findings: Findings): void {
  const consumer = config.getChild('response_consumer');
  if (consumer === undefined) return;
  if (onlyChecks)
    findings.add(
      'assumed',
      consumer,
      'the response_consumer can allow a request that Weir rejects, and Weir still counts a rejection. If it chooses between candidates, give their limits quota_mode: true',
    );
  else
    findings.add(
      'invalid',
      consumer,
      'Envoy rejects a response_consumer in a filter that charges before the response. Set request_quota_mode: CHECK',
    );
}

function checkClusters(filter: RateLimitFilter, chain: Chain, findings: Findings): void {
  const reference = filter.config.getChild('rate_limit_service', 'grpc_service', 'envoy_grpc');
  if (reference === undefined) return;
  const clusters = chain.clusters.find(filter.service, reference);
  for (const cluster of clusters.length > 0 ? clusters : [undefined])
    checkCluster(filter, { reference, cluster }, chain, findings);
}

function checkCluster(
  { config, service }: RateLimitFilter,
  { reference, cluster }: { readonly reference: Message; readonly cluster: Message | undefined },
  { clusters, manager, kind }: Chain,
  findings: Findings,
): void {
  const effect = `so every call fails and ${config.isTrue('failure_mode_deny') ? 'clients get an error' : 'nothing is limited'}`;
  const isFromIstio = service.startsWith('outbound|');
  const mismatch = clusters.findMismatch?.(service, cluster);
  if (mismatch)
    findings.add(
      'cluster-address',
      cluster ?? reference,
      `every call fails, because the cluster '${service}' ${mismatch}`,
    );
  if (cluster !== undefined) {
    const fix = isFromIstio
      ? "Set appProtocol: grpc on the Service's port"
      : 'Set explicit_http_config.http2_protocol_options in its HttpProtocolOptions';
    if (!usesHttp2(cluster))
      findings.add(
        'cluster',
        cluster,
        `the cluster '${service}' does not use HTTP/2, ${effect}. ${fix}`,
      );
  } else if (clusters.isComplete)
    findings.add(
      'cluster',
      reference,
      `the cluster '${service}' does not exist, ${effect}. Add the cluster, or correct cluster_name`,
    );
  else if (service === GATEWAY_CLUSTER && kind === 'EnvoyPatchPolicy')
    findings.add(
      'assumed',
      reference,
      `Envoy Gateway adds '${service}' only while a BackendTrafficPolicy of this Gateway has a global limit. Without one, every call fails`,
    );
  else if (manager !== undefined || !isFromIstio)
    findings.add(
      'unverified',
      reference,
      `cannot verify the cluster '${service}', which is not in the input. Without it, every call fails. ${DUMP_ADVICE}`,
    );
}

/** Following the downstream protocol is not enough, because Envoy's own calls count as HTTP/1.1. */
function usesHttp2(cluster: Message): boolean {
  const extensions = cluster.getChild('typed_extension_protocol_options');
  const options = extensions?.get('envoy.extensions.upstreams.http.v3.HttpProtocolOptions');
  if (options instanceof Message)
    return (
      options.has('auto_config') ||
      options.getChild('explicit_http_config', 'http2_protocol_options') !== undefined
    );
  return (
    cluster.has('http2_protocol_options') &&
    cluster.getText('protocol_selection') !== 'USE_DOWNSTREAM_PROTOCOL'
  );
}
