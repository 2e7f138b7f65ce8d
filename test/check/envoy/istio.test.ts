/**
 * No Istio runs here. Each effect was confirmed in Istio's source at 86c9f01f (before 1.32): the patch operations and
 * matches in pilot/pkg/networking/core/envoyfilter, the rejections in pkg/config/validation/envoyfilter, and the names of
 * routes and virtual hosts in pilot/pkg/networking/core.
 */
import { expect, test } from 'vitest';
import { formatRoutes } from '../../../src/cli/check/route-table.ts';
import * as support from './support.ts';
import { CLAIM, jwt, readMetadata, SUBJECT } from './traffic-cases.ts';

const { analyze, buildBootstrap, buildFilter, callCluster, expectFindings, header, item } = support;
const { FILTER, mentioning, rule, shop, TENANT, typed, typedList, USER } = support;
const MANAGER = 'envoy.filters.network.http_connection_manager';
const CLUSTER = 'outbound|8081||weir.limits.svc.cluster.local';
const LABELS = { app: 'gateway' };

const object = (kind: string, name: string, spec: object): object => ({
  kind,
  metadata: { name, namespace: 'limits' },
  spec,
});
const serve = (number: number, ...hosts: string[]): object => ({ port: { number }, hosts });
const SERVERS = [
  serve(443, 'a', '*/shop.example'),
  serve(444, '*.example'),
  serve(80, '*.b', 'xexample'),
];
const SITE = [
  object('Service', 'weir', {
    ports: [
      { name: 'http', port: 8080 },
      { name: 'grpc', port: 8081 },
    ],
  }),
  object('Service', 'gateway', {
    selector: LABELS,
    ports: [{ port: 80, targetPort: 8080 }, { port: 9 }],
  }),
  object('Gateway', 'site', { servers: SERVERS }),
  object('VirtualService', 'shop', {
    hosts: ['shop.example'],
    http: [{ name: 'login' }, { name: 'signin', match: [{ name: 'page' }] }],
  }),
  object('VirtualService', 'other', { hosts: ['a.example'] }),
];

const patch = (applyTo: string, operation: string, value: object, match: object = {}): object => ({
  applyTo,
  match: { context: 'GATEWAY', ...match },
  patch: { operation, value },
});
const before = (name: string, inner?: string, more: object = {}): object => ({
  listener: { filterChain: { filter: { name, subFilter: inner && { name: inner } } }, ...more },
});
const ROUTER = before(MANAGER, 'envoy.filters.http.router');
const calling = (cluster: string): object => buildFilter(callCluster(cluster));
const insert = (match = ROUTER, value = calling(CLUSTER), operation = 'INSERT_BEFORE'): object =>
  patch('HTTP_FILTER', operation, value, match);
const LIST = { rate_limits: [USER] };
const limitHost = (
  routeConfiguration?: object,
  value: object = LIST,
  operation = 'MERGE',
): object => patch('VIRTUAL_HOST', operation, value, { routeConfiguration });
const onHost = (name: string): object => limitHost({ vhost: { name } });
const limitRoute = (name: string, host?: string, more: object = {}): object =>
  patch(
    'HTTP_ROUTE',
    'MERGE',
    { route: LIST },
    { routeConfiguration: { vhost: { name: host, route: { name } } }, ...more },
  );
const envoyFilter = (
  configPatches: object[],
  spec: object = { workloadSelector: { labels: LABELS } },
): object => object('EnvoyFilter', 'limits', { ...spec, configPatches });
const checkObjects = (...items: object[]) => analyze(shop(rule('user')), { kind: 'List', items });

const V2 = {
  name: 'a',
  typed_config: typed('config.filter.http.rate_limit.v2.RateLimit', { domain: 'shop' }),
};
const addNetworkFilter = (name: string, operation = 'INSERT_BEFORE'): object =>
  patch('NETWORK_FILTER', operation, calling(CLUSTER), before(name));
const onPort = (portNumber: number, more = {}): object =>
  insert({ ...before(MANAGER, undefined, { portNumber }), ...more });
const SIDECAR = { context: 'SIDECAR_INBOUND' };

test.each<[string, object]>([
  [
    `'envoy.http_connection_manager' with '${MANAGER}', and 'envoy.router' with 'envoy.filters.http.router'`,
    insert(before('envoy.http_connection_manager', 'envoy.router')),
  ],
  ["'envoy.cors' with 'envoy.filters.http.cors'", insert(before(MANAGER, 'envoy.cors'))],
  ['envoy.filters.network.tcp_proxy', addNetworkFilter('envoy.tcp_proxy')],
  [`'a' with '${MANAGER}'`, insert(before('a'))],
  ['only v3 types', insert(ROUTER, V2)],
  ['Use typed_config', insert(ROUTER, { name: 'envoy.rate_limit', config: {} })],
  ['REPLACE needs the name', insert(before(MANAGER), undefined, 'REPLACE')],
  ['Match on listener', insert({ routeConfiguration: {} })],
  ['Match on routeConfiguration', patch('VIRTUAL_HOST', 'MERGE', LIST, ROUTER)],
  ['ignores REPLACE for HTTP_ROUTE', patch('HTTP_ROUTE', 'REPLACE', { route: LIST })],
  ['ignores ADD for ROUTE_CONFIGURATION', patch('ROUTE_CONFIGURATION', 'ADD', LIST)],
  ['without domains', limitHost(undefined, LIST, 'INSERT_BEFORE')],
  ['without match', patch('HTTP_ROUTE', 'ADD', { route: LIST })],
  ['Set portNumber: 8080', onPort(80)],
  ['on port 443 and 444, not on 80', onHost('shop.example:80')],
  ['NAMESPACE/NAME', limitHost({ gateway: 'site' })],
  ["Use 'signin.page'", limitRoute('signin')],
  ["has no route named 'shop'", limitRoute('shop')],
  ["has no route named 'cart'", limitRoute('cart', 'shop.example:443')],
  ["named 'default'", limitRoute('login', undefined, SIDECAR)],
])('an ignored patch is reported with %s', (text, broken) => {
  const { problems } = checkObjects(...SITE, envoyFilter([broken]));
  expect(problems.filter(({ code }) => code === 'patch-ignored')).toEqual([mentioning(text)]);
});

test.each([
  ['outbound|8081||weir.weir.svc.cluster.local', CLUSTER],
  ['outbound|8080||weir.limits.svc.cluster.local', CLUSTER],
  ['outbound|9000||weir.limits.svc.cluster.local', CLUSTER],
  ['outbound|8081||weir.limits', CLUSTER],
  ['outbound|8081||weir.limits.svc', CLUSTER],
  ['outbound|9000|v1|weir', 'outbound|8081|v1|weir.limits.svc.cluster.local'],
  ['outbound|8081|weir.limits.svc.cluster.local', 'outbound|PORT||HOST'],
])('the cluster %s contradicts the Service', (cluster, fix) => {
  const report = checkObjects(
    ...SITE,
    envoyFilter([insert(ROUTER, calling(cluster)), limitHost()]),
  );
  expect(report.problems).toEqual([mentioning(`Use ${fix}`)]);
  expect(report.codes).toEqual(['cluster-address']);
});

const weir = (...ports: object[]): object => object('Service', 'weir', { ports });
const NAMED = 'weir.limits.svc.cluster.local';
const [HTTP, GRPC] = [
  { name: 'http-a', port: 80 },
  { appProtocol: 'kubernetes.io/h2c', port: 81 },
];
const entry = (host: string): object => object('ServiceEntry', 'a', { hosts: [host] });
const HEADLESS = object('Service', 'weir', { clusterIP: 'None', ports: [GRPC] });
const ELSEWHERE = { ...weir(GRPC), metadata: { name: 'weir', namespace: 'a' } };

test.each<[string, string, object[], ...string[]]>([
  ['another namespace', 'weir.a.svc.cluster.local:81', [HEADLESS], `Use ${NAMED}:81`],
  ['the HTTP port', `${NAMED}:80`, [weir(HTTP, GRPC)], `^cluster-address: .*Use ${NAMED}:81`],
  ['the gRPC port', `${NAMED}:81`, [weir(HTTP, GRPC)]],
  ['the only port', `${NAMED}:80`, [weir(HTTP)]],
  ['a second gRPC port', `${NAMED}:82`, [weir(GRPC, { name: 'http2', port: 82 })]],
  ['a missing port', `${NAMED}:82`, [weir(HTTP, { name: 'no-grpc', port: 81 })], `${NAMED}:80`],
  ['a name without a cluster domain', 'weir.limits.svc:81', [weir(GRPC)]],
  ['a Service without ports', `${NAMED}:82`, [weir()]],
  ["a headless Service's pods", `${NAMED}:82`, [HEADLESS]],
  ['one of two namespaces', `${NAMED}:81`, [ELSEWHERE, weir(GRPC)]],
  ['a Service without a namespace', `${NAMED}:81`, [{ ...ELSEWHERE, metadata: { name: 'weir' } }]],
  ['a ServiceEntry', `${NAMED}:82`, [weir(GRPC), entry('a'), entry(NAMED)]],
  ['an external host', 'weir.example:80', SITE],
])('a patch adds a cluster for %s', (_, address, objects, ...texts) => {
  const [host = '', port] = address.split(':');
  const { clusters } = buildBootstrap({}, Number(port)).static_resources;
  const cluster = JSON.parse(JSON.stringify(clusters[1]).replace('127.0.0.1', host));
  const patches = [patch('CLUSTER', 'ADD', cluster), insert(ROUTER, calling('weir')), limitHost()];
  expectFindings(checkObjects(...objects, envoyFilter(patches)), texts);
});

const BY_CLAIM = limitHost(undefined, { rate_limits: [item(CLAIM)] });
const reading = (action: object): object => limitHost(undefined, { rate_limits: [item(action)] });
const format = '%RESP(x-envoy-ratelimited)% %DYNAMIC_METADATA(envoy.filters.http.ratelimit)%';
const LOG = { typed_config: { access_log: [{ format, ratelimit: 'x-ratelimit-limit' }] } };
const [FIRST, ALL] = [insert(ROUTER, undefined, 'INSERT_FIRST'), limitHost()];
const NOT_SENT = ['^never-sent', '^unreached'];
const UNVERIFIED = '^unverified: cannot verify how this patch';
const insertAfter = (name?: string): object =>
  insert(before(MANAGER, name), undefined, 'INSERT_AFTER');
const onSni = (sni: string): object => insert({ listener: { filterChain: { sni } } });
const call = (cluster: string): object[] => [insert(ROUTER, calling(cluster)), ALL];
const mergeRoute = (value: object): object => patch('HTTP_ROUTE', 'MERGE', value);
const INBOUND = { ...SIDECAR, routeConfiguration: { vhost: { name: 'inbound|http|80' } } };
const OLD = before(MANAGER, 'envoy.cors');
const onVersion = (proxyVersion: string): object => insert({ proxy: { proxyVersion } });
const onDomain = (domainName: string): object => limitHost({ vhost: { domainName } });
const addHost = (name: string): object => limitHost({}, { ...LIST, name, domains: [] }, 'ADD');
const addRoute = (name: string) => patch('HTTP_ROUTE', 'ADD', { name, match: {}, route: LIST });
const TYPED_LISTS = [TENANT, USER].map((own) => mergeRoute(typedList(own)));
const replaceList = (name: string, value: object = LIST): object =>
  limitHost({ vhost: { name } }, value, 'MERGE_AND_REPLACE_LIST');
const dropped = (descriptor_value: string): object => reading(header('user', { descriptor_value }));
const CLASSED = { operation: 'ADD', filterClass: 'AUTHZ', value: calling(CLUSTER) };

test.each<[string, object[], ...string[]]>([
  ['a claim after jwt_authn', [insert(), BY_CLAIM]],
  ['a claim before jwt_authn', [insert(before(MANAGER)), BY_CLAIM], '^missing-input: .*jwt_authn'],
  ['a claim and INSERT_FIRST', [FIRST, BY_CLAIM], '^missing-input'],
  ['a claim and another first filter', [FIRST, insert(ROUTER, jwt(), 'INSERT_FIRST'), BY_CLAIM]],
  ['a claim in a first and a later filter', [FIRST, insert(), BY_CLAIM], '^counted-twice'],
  ['a header from a patched filter', [insert(), insert(ROUTER, jwt()), reading(SUBJECT)]],
  ['metadata and INSERT_FIRST', [FIRST, reading(readMetadata('user', 'a'))], 'before any filter'],
  ['names from the input', [onPort(8080), limitRoute('signin.page', 'shop.example:443')]],
  ['a route without a named match', [onPort(9), limitRoute('login', 'shop.example:444')]],
  ['a port outside the Service', [onPort(81), limitHost({ gateway: 'limits/site' })]],
  ['an outbound port', [onPort(80, { context: 'ANY' }), ALL]],
  ['a host of another Gateway', [insert(), limitRoute('cart', 'other.example:80')], 'no VirtualS'],
  ['a Service outside the input', call('outbound|80||other.a.svc.cluster.local')],
  ['another cluster domain', call('outbound|8081||weir.limits.svc.example')],
  ['a cluster that no patch adds', call('ratelimit_cluster'), '^unverified: .* the cluster'],
  ['a change to a cluster', [...call('a'), patch('CLUSTER', 'MERGE', { name: 'a' })], '^unverif'],
  ['an old name that a patch adds', [insert(ROUTER, { name: 'envoy.cors' }), insert(OLD), ALL]],
  ['an old name that is not used', [insert(OLD, undefined, 'INSERT_FIRST'), ALL]],
  ['an old name in another patch', [insert(), ALL, insert(OLD, { name: 'local_ratelimit.v3' })]],
  ['a patch that only logs', [insert(), ALL, patch('NETWORK_FILTER', 'MERGE', LOG)]],
  ['a network filter', [addNetworkFilter(MANAGER, 'REPLACE')], '^unreached'],
  ['a replaced filter', [insert(before(MANAGER, 'a'), undefined, 'REPLACE'), ALL]],
  ['filters on two SNI chains', [onSni('a'), onSni('b'), ALL]],
  ['filters on two listeners', [onPort(1), onPort(2), ALL]],
  ['filters for two versions', [onVersion('1'), onVersion('2'), ALL]],
  ['a repeated filter', [insert(), insert(), ALL], '^counted-twice'],
  ['an appended filter', [insert(ROUTER, undefined, 'ADD'), ALL], '^invalid: ADD puts'],
  ['an appended filter with a class', [{ ...insert(), patch: CLASSED }, ALL]],
  ['another appended filter', [insert(), ALL, insert(ROUTER, jwt(), 'ADD')]],
  ['a filter after all others', [insertAfter(), ALL], '^invalid: INSERT_AFTER puts'],
  ['a filter after the router', [insertAfter('envoy.filters.http.router'), ALL], '^invalid'],
  ['a filter after another', [insertAfter('envoy.filters.http.cors'), ALL]],
  ['an unknown operation', [insert(), ALL, insert(ROUTER, undefined, 'INSERT')], UNVERIFIED],
  ['an unknown target', [insert(), ALL, patch('LISTENER', 'MERGE', LIST)], UNVERIFIED],
  ['a changed filter', [insert(), ALL, insert(ROUTER, { name: FILTER }, 'MERGE')], UNVERIFIED],
  ['no value', [insert(), ALL, { applyTo: 'HTTP_ROUTE', patch: { operation: 'ADD' } }, {}]],
  ['another context', [insert(SIDECAR), ALL], 'no rate limit filter runs here', '^unreached'],
  ['one list on two hosts', [insert(), onHost('a:443'), onHost('allow_any')]],
  ['one list on two domains', [insert(), onDomain('a'), onDomain('b')]],
  ['one list on two ports', [insert(), limitHost({ portNumber: 1 }), limitHost({ portNumber: 2 })]],
  ['a host without a port', [insert(), onHost('a')], '^never-sent: .*Add the port'],
  ['another patch for that host', [insert(), ALL, limitHost({ vhost: { name: 'a' } }, {})]],
  ['the host *', [insert(), onHost('*:80')], '^assumed: .*is a literal name'],
  ["a sidecar's host on a gateway", [insert(), onHost('inbound|http|80')], '^never-sent: .*side'],
  ["a sidecar's host", [insert(SIDECAR), patch('VIRTUAL_HOST', 'MERGE', LIST, INBOUND)]],
  ["a sidecar's route", [insert(SIDECAR), limitRoute('default', undefined, SIDECAR)]],
  ['new hosts', [insert(), addHost('a'), addHost('b')]],
  ['new routes', [insert(), addRoute('new'), addRoute('')]],
  ['a change to a new route', [insert(), addRoute('new'), limitRoute('new')], '^counted-twice'],
  ['a replaced host', [insert(), limitHost({}, { ...LIST, domains: [] }, 'REPLACE')]],
  ['a route that a host patch ignores', [insert(), limitHost({ vhost: { route: { name: 'a' } } })]],
  ['a list beside route', [insert(), mergeRoute(LIST)], ...NOT_SENT],
  ['appended lists', [insert(), ALL, onHost('b:80')], '^counted-twice'],
  ['two spellings', [insert(), ALL, limitHost(undefined, { rateLimits: [USER] })], 'sent twice'],
  ['a field that Istio drops', [insert(), dropped('a'), dropped('b')], 'field', '^counted-twice'],
  ['a replaced typed list', [insert(), ...TYPED_LISTS], "^never-sent: 'tenant"],
  ['a replaced copy', [insert(), ALL, replaceList('b:80')]],
  ['a host that drops the list', [insert(), ALL, replaceList('b:80', { rate_limits: [] })]],
  ['a replaced list', [insert(), reading(header('a')), replaceList('')], "'a=.' is never sent"],
])('an EnvoyFilter with %s', (_, patches, ...texts) => {
  const report = checkObjects(...SITE, envoyFilter(patches));
  expectFindings(report, texts);
  expect(report.notes).toContainEqual(mentioning('istioctl proxy-config all'));
});

const selecting = (labels?: object): object => ({ workloadSelector: { labels } });
const inNamespace = (namespace: string, ...patches: object[]): object => ({
  ...envoyFilter(patches),
  metadata: { name: 'limits', namespace },
});
const service = (targetPort: unknown, selector = LABELS): object =>
  object('Service', 'a', { selector, ports: [{ port: 80, targetPort }] });
const TWO_LABELS = envoyFilter([onPort(80), ALL], selecting({ ...LABELS, a: 'b' }));
const BARE = {
  kind: 'EnvoyFilter',
  spec: { configPatches: [insert(), ALL].map((own) => ({ ...own, match: null })) },
};
const [INSERT, COPY] = [envoyFilter([insert()]), envoyFilter([insert(), ALL])];
const [PORT, CART] = [envoyFilter([onPort(80), ALL]), envoyFilter([insert(), limitRoute('cart')])];

test.each<[string, object[], ...string[]]>([
  ['copies of an EnvoyFilter', [COPY, COPY]],
  ['one filter under two names', [COPY, { ...INSERT, metadata: { name: 'a' } }], '^counted-twice'],
  ['no names and no matches', [BARE]],
  ['2,001 patches', [envoyFilter(Array(2001).fill(ALL))], '^unreadable: .*more than 2000 patches'],
  ['a filter in the root namespace', [inNamespace('istio-system', insert()), envoyFilter([ALL])]],
  [
    'a filter in another namespace',
    [[inNamespace('a', insert()), envoyFilter([ALL])]],
    ...NOT_SENT,
  ],
  ['labels that one pod can have', [[INSERT, envoyFilter([ALL], selecting({ istio: 'a' }))]]],
  ['conflicting labels', [[INSERT, envoyFilter([ALL], selecting({ app: 'a' }))]], ...NOT_SENT],
  ['misplaced patches', [COPY, { kind: 'EnvoyFilter', configPatches: [{}] }], 'found no patches'],
  ['a named target port', [PORT, service('http')]],
  ['a port that is also a target', [PORT, service(81), service(80)]],
  ["another pod's Service", [PORT, service(81, { app: 'a' })]],
  ['a Service with one of two labels', [TWO_LABELS, service(81)]],
  ['a patch for every pod', [envoyFilter([onPort(80), ALL], selecting()), service(81)]],
  ['a route without VirtualServices', [CART]],
  ['a delegated route', [CART, object('VirtualService', 'cart', { http: [{}, { delegate: {} }] })]],
])('the files have %s', (_, files, ...texts) => {
  expectFindings(analyze(shop(rule('user')), ...files), texts);
});

test.each<[object[], string[]]>([
  [[insert()], ['(any): (any)', 'no limit']],
  [
    [onPort(1), onPort(2), ALL],
    ['(any): (any)', 'user=*'],
  ],
  [
    [insert(), limitRoute('a', 'b:1')],
    ['b:1: a', 'user=*', '(any): (other)', 'no limit'],
  ],
  [
    [insert(), limitHost({ name: 'a', portName: 'b' }), mergeRoute({})],
    ['a b: (any)', 'user=*', '(any): (any)', 'no limit'],
  ],
])('the table has a row for each selector, and for the other routes (%#)', (patches, texts) => {
  const { routes } = checkObjects(envoyFilter(patches));
  const lines = formatRoutes(routes).map((line) => line.replace('EnvoyFilter limits, host ', ''));
  expect(lines.filter(Boolean)).toEqual(texts.map((text) => expect.stringContaining(text)));
  expect(routes).toHaveLength(texts.length / 2);
});

test.each<[string[], string[], string[]]>([
  [['Gateway a', 'Gateway b'], ['Gateway b'], []],
  [['Gateway b'], ['Gateway b', 'Gateway a'], []],
  [['GatewayClass istio'], ['Gateway a'], []],
  [['Gateway a'], ['Gateway b'], ['never-sent', 'unreached']],
])('a filter for %j and a list for %j', (filter, list, codes) => {
  const target = (names: string[]): object => ({
    targetRefs: names.map((text) => ({ kind: text.split(' ')[0], name: text.split(' ')[1] })),
  });
  const report = checkObjects(
    envoyFilter([insert()], target(filter)),
    envoyFilter([limitHost()], target(list)),
  );
  expect(report.codes).toEqual(codes);
});

const httpRoute = (name: string, ...rules: object[]): object =>
  object('HTTPRoute', name, { parentRefs: [{ name: 'api' }], rules });
const UPLOAD = httpRoute('upload', {}, { name: 'large' });
const ON_API = { targetRefs: [{ kind: 'Gateway', name: 'api' }] };
const NO_RULE = "^patch-ignored: .*'limits.upload.0' or 'large'$";

test.each<[string, object[], object, ...string[]]>([
  ['limits.upload.0', [UPLOAD], ON_API],
  ['large', [UPLOAD], ON_API],
  ['upload', [UPLOAD], ON_API, NO_RULE],
  ['upload', [UPLOAD], selecting(LABELS), NO_RULE],
  ['limits.upload.1', [UPLOAD], selecting(LABELS), NO_RULE],
  ['shop.upload.0', [UPLOAD], ON_API, NO_RULE],
  ['shop.upload.0', [{ ...UPLOAD, metadata: { name: 'upload' } }], ON_API],
  ['lrage', [UPLOAD], ON_API, NO_RULE],
  ['lrage', [UPLOAD], selecting({ 'gateway.networking.k8s.io/gateway-name': 'api' }), NO_RULE],
  ['cart', [UPLOAD], selecting(LABELS), '^assumed: no VirtualService or HTTPRoute'],
  ['limits.cart.0', [httpRoute('limits', {})], selecting(LABELS), '^assumed: no VirtualService'],
  ['login', [UPLOAD, ...SITE], ON_API],
  ['shop', [httpRoute('a', { name: 'shop' }), ...SITE], ON_API],
  ['limits.rpc.0', [UPLOAD, { ...httpRoute('rpc', {}), kind: 'GRPCRoute' }], ON_API],
])('a patch for the route %s, with HTTPRoutes (%#)', (route, objects, spec, ...texts) => {
  expectFindings(checkObjects(...objects, envoyFilter([insert(), limitRoute(route)], spec)), texts);
});

const onSidecar = (match: object = {}): object[] => [
  insert({ ...ROUTER, ...SIDECAR }),
  patch('VIRTUAL_HOST', 'MERGE', LIST, { ...SIDECAR, ...match }),
];
const onInbound = (port: number): object[] =>
  onSidecar({ routeConfiguration: { vhost: { name: `inbound|http|${port}` } } });
const onRoutes = (port: number): object[] =>
  onSidecar({ routeConfiguration: { name: `inbound|${port}||` } });
const onChain = (destinationPort: number): object[] =>
  onSidecar().with(0, insert({ ...SIDECAR, listener: { filterChain: { destinationPort } } }));
const OWN_LIST = buildFilter({ ...callCluster(CLUSTER), ...LIST });
const WITH_METADATA = { proxy: { metadata: { RATE_LIMITED: 'true' } } };
const SELF = '^calls-itself: .*workloadSelector';

test.each<[string, string, object[], object, ...string[]]>([
  ['every sidecar', 'istio-system', onSidecar(), {}, SELF],
  ['every proxy', 'istio-system', BARE.spec.configPatches, {}, SELF],
  ["Weir's namespace", 'limits', onSidecar(), {}, SELF],
  ["Weir's label", 'limits', onSidecar(), selecting({ app: 'weir' }), SELF],
  ["Weir's port", 'istio-system', onInbound(8081), {}, SELF],
  ['a filter with its own list', 'istio-system', [insert(SIDECAR, OWN_LIST)], {}, SELF],
  ['another namespace', 'shop', onSidecar(), {}],
  ['another label', 'istio-system', onSidecar(), selecting({ app: 'orders' })],
  ['a Gateway', 'istio-system', BARE.spec.configPatches, ON_API],
  ['every gateway', 'istio-system', [insert(), ALL], {}],
  ["another port's routes", 'istio-system', onInbound(9080), {}],
  ["another port's listener", 'istio-system', onSidecar().with(0, onPort(9080, SIDECAR)), {}],
  ["Weir's route configuration", 'istio-system', onRoutes(8081), {}, SELF],
  ["another port's route configuration", 'istio-system', onRoutes(9080), {}],
  ["Weir's filter chain", 'istio-system', onChain(8081), {}, SELF],
  ["another port's filter chain", 'istio-system', onChain(9080), {}],
  ['proxies with their own metadata', 'istio-system', onSidecar(WITH_METADATA), {}],
])("Weir's own sidecar, and patches for %s", (_, namespace, patches, spec, ...texts) => {
  const filter = { ...envoyFilter(patches, spec), metadata: { name: 'limits', namespace } };
  const own = object('Service', 'weir', { selector: { app: 'weir' } });
  expectFindings(checkObjects(own, filter), texts);
});

test.each<[string, string, ...string[]]>([
  ['staging', 'weir', SELF],
  ['staging', 'staging'],
  ['', 'weir', SELF],
  ['', 'staging'],
])(
  "the namespace '%s' also has a Service of Weir's name, and patches select the pods of %s",
  (namespace, app, ...texts) => {
    const namesake = {
      ...object('Service', 'weir', { selector: { app: 'staging' } }),
      metadata: { name: 'weir', namespace },
    };
    const own = object('Service', 'weir', { selector: { app: 'weir' } });
    const filter = envoyFilter(onSidecar(), selecting({ app }));
    expectFindings(checkObjects(namesake, own, filter), texts);
  },
);

test.each<[string, string, string, ...string[]]>([
  [FILTER, 'limits', 'weir'],
  ['other', 'limits', 'weir', SELF],
  [FILTER, 'shop', 'weir', SELF],
  [FILTER, 'limits', 'orders', UNVERIFIED, SELF],
])(
  'every sidecar has the filter, and a patch removes %s in %s from %s',
  (name, namespace, pods, ...texts) => {
    const removal = {
      ...insert({ ...before(MANAGER, name), ...SIDECAR }),
      patch: { operation: 'REMOVE' },
    };
    const spec = selecting({ 'app.kubernetes.io/name': pods });
    const report = checkObjects(
      { ...envoyFilter(onSidecar(), {}), metadata: { name: 'limits', namespace: 'istio-system' } },
      { ...envoyFilter([removal], spec), metadata: { name: 'weir-sidecar', namespace } },
    );
    expectFindings(report, texts);
  },
);

const WEIR_LABEL = { 'app.kubernetes.io/name': 'weir' };
const RELEASE_A = { ...WEIR_LABEL, release: 'a' };
const USUAL_MESH = {
  cluster: CLUSTER,
  priority: 0,
  serviceSelector: WEIR_LABEL as object,
  removalNamespace: 'limits',
  removalSpec: {},
};

test.each<[string, boolean, Partial<typeof USUAL_MESH>]>([
  ['the filter calls a cluster that a patch adds', false, { cluster: 'rate_limit_cluster' }],
  ['the removal has no namespace yet', false, { removalNamespace: '' }],
  ["the removal covers Weir's namespace", false, { removalSpec: selecting({}) }],
  ['the removal has a label that the Service omits', false, { removalSpec: selecting(RELEASE_A) }],
  ['Kustomize has yet to label the Service', false, { serviceSelector: { component: 'server' } }],
  [
    "the pods kept the old service's label",
    false,
    { serviceSelector: { app: 'ratelimit' }, removalSpec: selecting({ app: 'ratelimit' }) },
  ],
  [
    'the removal is for another release',
    true,
    { serviceSelector: { release: 'b' }, removalSpec: selecting(RELEASE_A) },
  ],
  ['the removal is for a Gateway', true, { removalSpec: { ...selecting({}), ...ON_API } }],
  ['Istio adds the filter after the removal', true, { priority: 10 }],
  ['both have one priority', false, { priority: 10, removalSpec: { priority: 10 } }],
])("if %s, Weir's sidecar keeps the mesh's filter: %s", (_, isKept, changes) => {
  const mesh = { ...USUAL_MESH, ...changes };
  const patches = onSidecar().with(0, insert({ ...ROUTER, ...SIDECAR }, calling(mesh.cluster)));
  const removal = {
    ...insert({ ...before(MANAGER, FILTER), ...SIDECAR }),
    patch: { operation: 'REMOVE' },
  };
  const { codes } = checkObjects(
    object('Service', 'weir', { selector: mesh.serviceSelector }),
    {
      ...envoyFilter(patches, { priority: mesh.priority }),
      metadata: { name: 'limits', namespace: 'istio-system' },
    },
    {
      ...envoyFilter([removal], { ...selecting(WEIR_LABEL), ...mesh.removalSpec }),
      metadata: { name: 'weir-sidecar', namespace: mesh.removalNamespace },
    },
  );
  expect(codes.includes('calls-itself')).toBe(isKept);
});

const onAddress = (port: number): object => ({ address: { socket_address: { port_value: port } } });
const NO_FILTER = '^evasion: this listener has no rate limit filter';

test.each<[object, string, ...string[]]>([
  [onAddress(15_021), 'agent'],
  [onAddress(15_090), 'stats'],
  [onAddress(15_090), 'http', NO_FILTER],
  [onAddress(8080), 'agent', NO_FILTER],
  [{ traffic_direction: 'OUTBOUND', bind_to_port: false }, 'sidecar'],
  [{ traffic_direction: 'OUTBOUND' }, 'gateway', NO_FILTER],
])('the listener %j has no filter, and the prefix %s', (fields, prefix, ...texts) => {
  const manager = { stat_prefix: prefix, http_filters: [], route_config: {} };
  const listener = { ...fields, filter_chains: [{ filters: [{ typed_config: manager }] }] };
  expectFindings(analyze(shop(rule('user')), COPY, listener), texts);
});
