/**
 * Finds the EnvoyFilter patches that Istio ignores, or that contradict another resource in the input. The rules follow
 * pilot/pkg/networking/core/envoyfilter in Istio's source.
 */
import { DUMP_COMMANDS, type Findings } from './findings.ts';
import type { Message } from './message.ts';
import { changesRateLimiting } from './relevance.ts';

/** The Kubernetes objects of the input, by kind. */
export type Objects = ReadonlyMap<string, readonly Message[]>;

const CONTRADICTS = 'does not have the namespace and gRPC port of its Service in the input';
const NAMES_SHOWN_MAX = 3;
const UNKNOWN_NAMESPACE = 'NAMESPACE';
const MANAGER = 'envoy.filters.network.http_connection_manager';
/** The names that Istio once accepted for the HTTP filters that it generates. */
const OLD_FILTER_NAME = /^envoy\.(router|cors|fault|grpc_web|ext_authz)$/;

const getName = (object: Message): string => object.getChild('metadata')?.getText('name') ?? '';
export const getNamespace = (object: Message): string =>
  object.getChild('metadata')?.getText('namespace') ?? '';
const getOperation = (patch: Message): string =>
  patch.getChild('patch')?.getText('operation') ?? '';
const getProtocol = (port: Message): string => port.getText('app_protocol') || port.getText('name');
export const listInSpecs = (objects: readonly Message[] | undefined, field: string): Message[] =>
  (objects ?? []).flatMap((object) => object.getChild('spec')?.getList(field) ?? []);
const listHosts = (owner: Message | undefined): string[] =>
  [owner?.get('hosts') ?? []]
    .flat()
    .flatMap((host) => (typeof host === 'string' ? host.replace(/.*\//, '') : []));

export function checkIstioPatches(objects: Objects, findings: Findings): void {
  const added = new Set(
    listInSpecs(objects.get('EnvoyFilter'), 'config_patches').map((patch) =>
      patch.getChild('patch', 'value')?.getText('name'),
    ),
  );
  for (const owner of objects.get('EnvoyFilter') ?? [])
    for (const patch of listInSpecs([owner], 'config_patches').filter(changesRateLimiting))
      checkPatch(owner, patch, { objects, added }, findings);
}

/** `added` has the names of the filters and routes that patches add. */
function checkPatch(
  owner: Message,
  patch: Message,
  { objects, added }: { readonly objects: Objects; readonly added: ReadonlySet<unknown> },
  findings: Findings,
): void {
  const report = (cause: string | null): void => {
    if (cause !== null)
      findings.add('patch-ignored', patch, `this patch has no effect, because ${cause}`);
  };
  const target = patch.getText('apply_to');
  if (/^(?:HTTP|NETWORK)_FILTER$/.test(target)) report(findFilterMistake(target, patch));
  if (/^(?:ROUTE_CONFIGURATION|VIRTUAL_HOST|HTTP_ROUTE)$/.test(target))
    report(findRoutingMistake(target, patch));
  report(findOldName(patch, added));
  if (/"type\.googleapis\.com\/envoy\.[\w.]+\.v2(?:alpha\d?)?\./.test(JSON.stringify(patch)))
    report('Istio accepts only v3 types. Replace the v2 type');
  report(findServicePort(owner, patch, objects));
  report(findGatewayMismatch(patch, objects));
  const route = patch.getChild('match', 'route_configuration', 'vhost', 'route')?.getText('name');
  if (route && target === 'HTTP_ROUTE' && !added.has(route))
    report(findRouteMismatch(route, { owner, patch }, objects, findings));
}

function findFilterMistake(target: string, patch: Message): string | null {
  if (patch.getChild('match', 'route_configuration'))
    return `Istio rejects a routeConfiguration match for ${target}. Match on listener`;
  const filter = patch.getChild('match', 'listener', 'filter_chain', 'filter');
  const replaced = target === 'HTTP_FILTER' ? filter?.getChild('sub_filter') : filter;
  if (getOperation(patch) === 'REPLACE' && replaced === undefined)
    return 'REPLACE needs the name of a filter. Use INSERT_BEFORE';
  return patch.getChild('patch', 'value')?.has('config')
    ? 'Istio drops the field config. Use typed_config'
    : null;
}

function findRoutingMistake(target: string, patch: Message): string | null {
  if (patch.getChild('match', 'listener'))
    return `Istio rejects a listener match for ${target}. Match on routeConfiguration`;
  const operation = getOperation(patch);
  if (/^(?:MERGE|REMOVE)/.test(operation)) return null;
  if (target === 'ROUTE_CONFIGURATION' || (target === 'HTTP_ROUTE' && operation === 'REPLACE'))
    return `Istio ignores ${operation} for ${target}. Use MERGE`;
  const required = target === 'VIRTUAL_HOST' ? 'domains' : 'match';
  return patch.getChild('patch', 'value')?.has(required) === false
    ? `${operation} creates a new ${target}, which Envoy rejects without ${required}. Use MERGE`
    : null;
}

function findOldName(patch: Message, added: ReadonlySet<unknown>): string | null {
  const filter = patch.getChild('match', 'listener', 'filter_chain', 'filter');
  if (filter === undefined) return null;
  const name = filter.getText('name');
  const inner = filter.getChild('sub_filter')?.getText('name') ?? '';
  const usesInner = !/^(?:ADD|INSERT_FIRST)$/.test(getOperation(patch));
  const fixes = [];
  if (patch.getText('apply_to') === 'HTTP_FILTER' && name !== MANAGER)
    fixes.push(`'${name}' with '${MANAGER}'`);
  else if (/^envoy\.(?:tcp_proxy|http_connection_manager)$/.test(name))
    fixes.push(`'${name}' with '${name.replace('.', '.filters.network.')}'`);
  if (usesInner && OLD_FILTER_NAME.test(inner) && !added.has(inner))
    fixes.push(`'${inner}' with '${inner.replace('.', '.filters.http.')}'`);
  return fixes.length === 0
    ? null
    : `Istio compares filter names exactly. Replace ${fixes.join(', and ')}`;
}

/** A listener has the pod's port, not that of its Service. */
function findServicePort(owner: Message, patch: Message, objects: Objects): string | null {
  const match = patch.getChild('match');
  const port = match?.getChild('listener')?.getText('port_number');
  const labels = Object.keys(owner.getChild('spec', 'workload_selector', 'labels')?.fields ?? {});
  if (
    !port ||
    labels.length === 0 ||
    !/^(?:GATEWAY|SIDECAR_INBOUND)$/.test(match?.getText('context') ?? '')
  )
    return null;
  const wanted = owner.getChild('spec', 'workload_selector', 'labels');
  const services = objects.get('Service')?.filter((service) => {
    const selector = service.getChild('spec', 'selector');
    return labels.every((label) => selector?.fields[label] === wanted?.fields[label]);
  });
  const targets = listInSpecs(services, 'ports').map(
    (own) => own.getText('target_port') || own.getText('port'),
  );
  // A named target port could be any number.
  if (targets.some((target) => target === port || !/^\d+$/.test(target))) return null;
  const published = listInSpecs(services, 'ports').findIndex((own) => own.getText('port') === port);
  return published < 0
    ? null
    : `the Service forwards port ${port} to ${targets[published]}, where the listener is. Set portNumber: ${targets[published]}`;
}

function splitHostName(patch: Message): [host: string, port: string] {
  const routes = patch.getChild('match', 'route_configuration');
  const [host = '', port] = routes?.getChild('vhost')?.getText('name').split(':') ?? [];
  return [host, port ?? ''];
}

function findGatewayMismatch(patch: Message, objects: Objects): string | null {
  if (patch.getChild('match')?.getText('context') !== 'GATEWAY') return null;
  const routes = patch.getChild('match', 'route_configuration');
  const gateway = routes?.getText('gateway') ?? '';
  if (gateway !== '' && !gateway.includes('/'))
    return `Istio names a gateway NAMESPACE/NAME. Add the namespace to '${gateway}'`;
  const [host, hostPort] = splitHostName(patch);
  const servers = listInSpecs(objects.get('Gateway'), 'servers');
  // Another Gateway may serve the host, unless one in the input names it.
  if (!servers.some((server) => listHosts(server).includes(host))) return null;
  const ports = servers
    .filter((server) =>
      listHosts(server).some(
        (own) => own === host || (own.startsWith('*') && host.endsWith(own.slice(1))),
      ),
    )
    .map((server) => server.getChild('port')?.getText('number'));
  return hostPort === '' || ports.includes(hostPort)
    ? null
    : `the Gateway serves '${host}' on port ${[...new Set(ports)].join(' and ')}, not on ${hostPort}. Correct the virtual host's name`;
}

/** Istio names a route after its entry in a VirtualService, followed by the name of the match, if that has one. */
function findRouteMismatch(
  route: string,
  { owner, patch }: { readonly owner: Message; readonly patch: Message },
  objects: Objects,
  findings: Findings,
): string | null {
  if (patch.getChild('match')?.getText('context') === 'SIDECAR_INBOUND')
    return route === 'default'
      ? null
      : "a sidecar's only inbound route is named 'default'. Use that name";
  const services = objects.get('VirtualService') ?? [];
  const listNames = (owners: readonly Message[]): string[] =>
    listInSpecs(owners, 'http').flatMap((entry) => {
      const matches = entry.getList('match').map((match) => match.getText('name'));
      return (matches.length > 0 ? matches : ['']).map(
        (match) => entry.getText('name') + (match && `.${match}`),
      );
    });
  const names = listNames(services);
  const hasDelegates = listInSpecs(services, 'http').some((entry) => entry.has('delegate'));
  const gatewayRoutes = ['HTTPRoute', 'GRPCRoute'].flatMap((kind) => objects.get(kind) ?? []);
  const isNamed = names.includes(route) || gatewayRoutes.some((own) => hasRule(own, route));
  if (services.length + gatewayRoutes.length === 0 || hasDelegates || isNamed) return null;
  const longer = names.find((name) => name.startsWith(`${route}.`));
  if (longer !== undefined) return `Istio appends the name of the match. Use '${longer}'`;
  const [host] = splitHostName(patch);
  const meant = services.find(
    (service) => getName(service) === route || listHosts(service.getChild('spec')).includes(host),
  );
  if (meant !== undefined)
    return `the VirtualService '${getName(meant)}' has no route named '${route}'. Use the name of an entry under http`;
  const rules = findIntendedRoutes(route, owner, gatewayRoutes).flatMap(listRuleNames);
  if (rules.length > 0)
    return `no HTTPRoute in the input has a rule named '${route}'. Give the rule that name, or use one of Istio's names, such as '${rules.slice(0, NAMES_SHOWN_MAX).join("' or '")}'`;
  findings.add(
    'assumed',
    patch,
    `no VirtualService or HTTPRoute in the input has a route named '${route}'. After deploying, check the output of: ${DUMP_COMMANDS.istio}`,
  );
  return null;
}

/** Istio names a route of the Gateway API after its rule, or NAMESPACE.ROUTE.INDEX if the rule has no name. */
function listRuleNames(route: Message): string[] {
  const prefix = `${getNamespace(route) || UNKNOWN_NAMESPACE}.${getName(route)}`;
  return listInSpecs([route], 'rules').map(
    (rule, index) => rule.getText('name') || `${prefix}.${index}`,
  );
}

/** A route without a namespace can be applied in any. */
const hasRule = (route: Message, name: string): boolean =>
  listRuleNames(route).some(
    (own) => own === name || own === name.replace(/^[^.]+/, UNKNOWN_NAMESPACE),
  );

/** Returns the routes that `name` mentions, or else those of the Gateways that the EnvoyFilter selects. */
function findIntendedRoutes(name: string, owner: Message, routes: readonly Message[]): Message[] {
  // A route is often named after its namespace, with which every generated name begins.
  const ownName = /^[^.]+\.(.+)\.\d+$/.exec(name)?.[1] ?? name;
  const mentioned = routes.filter((route) => `.${ownName}.`.includes(`.${getName(route)}.`));
  if (mentioned.length > 0) return mentioned;
  const labels = owner.getChild('spec', 'workload_selector', 'labels');
  const gateways = [
    labels?.getText('gateway.networking.k8s.io/gateway-name'),
    ...listInSpecs([owner], 'target_refs').map((target) => target.getText('name')),
  ];
  return routes.filter((route) =>
    listInSpecs([route], 'parent_refs').some((parent) => gateways.includes(parent.getText('name'))),
  );
}

/** Returns what is wrong with the name of a cluster that Istio generates for a Service, or null. */
export function findClusterMismatch(cluster: string, objects: Objects): string | null {
  const [, port, subset, host = ''] = /^outbound\|(\d+)\|([^|]*)\|([^|]+)$/.exec(cluster) ?? [];
  if (port === undefined) return 'is not a name that Istio generates. Use outbound|PORT||HOST';
  const found = findGrpcAddress(host, port, objects);
  const expected = found && `outbound|${found.port}|${subset}|${found.host}`;
  return expected === null || expected === cluster ? null : `${CONTRADICTS}. Use ${expected}`;
}

/** Returns what is wrong with the DNS name of a cluster that a patch adds, or null. */
export function findEndpointMismatch(cluster: Message, objects: Objects): string | null {
  const endpoints = cluster.getChild('load_assignment')?.getList('endpoints')[0];
  const address = endpoints
    ?.getList('lb_endpoints')[0]
    ?.getChild('endpoint', 'address', 'socket_address');
  const [host = '', port = ''] = ['address', 'port_value'].map((field) => address?.getText(field));
  const found = host.includes('.svc.') ? findGrpcAddress(host, port, objects) : null;
  // A headless Service resolves to its pods, whose port may differ.
  return found === null || (found.host === host && (found.port === port || found.isHeadless))
    ? null
    : `${CONTRADICTS}. Use ${found.host}:${found.port}`;
}

/** Prefers the Service in `namespace`, and then one without a namespace, which can be applied there. */
export function findService(
  name: string | undefined,
  namespace: string,
  objects: Objects,
): Message | undefined {
  const named = objects.get('Service')?.filter((service) => getName(service) === name) ?? [];
  const find = (wanted: string) => named.find((service) => getNamespace(service) === wanted);
  return find(namespace) ?? find('') ?? named[0];
}

/** Returns the address of the Service that `host` means, or null if the input has no such Service. */
function findGrpcAddress(
  host: string,
  port: string,
  objects: Objects,
): { readonly host: string; readonly port: string; readonly isHeadless: boolean } | null {
  const [, name, namespace = UNKNOWN_NAMESPACE, suffix = '.cluster.local'] =
    /^([\w-]+)(?:\.([\w-]+)(?:\.svc(\..+)?)?)?$/.exec(host) ?? [];
  const service = findService(name, namespace, objects);
  const isExternal = objects
    .get('ServiceEntry')
    ?.some((entry) => listHosts(entry.getChild('spec')).includes(host));
  if (service === undefined || isExternal) return null;
  const ports = listInSpecs([service], 'ports');
  const grpc = ports.find((own) => /^(?:grpc|http2|kubernetes\.io\/h2c)/i.test(getProtocol(own)));
  const called = ports.find((own) => own.getText('port') === port);
  const isHttp1 = called !== undefined && /^http(?:-|$)/i.test(getProtocol(called));
  return {
    host: `${name}.${getNamespace(service) || namespace}.svc${suffix}`,
    port: (isHttp1 ? (grpc ?? called) : (called ?? grpc ?? ports[0]))?.getText('port') ?? port,
    isHeadless: service.getChild('spec')?.getText('clusterIP') === 'None',
  };
}
