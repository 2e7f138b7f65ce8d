/**
 * No Istio runs here. Each effect was confirmed in Istio's source at 86c9f01f (before 1.32): the patch operations and
 * matches in pilot/pkg/networking/core/envoyfilter, the rejections in pkg/config/validation/envoyfilter, and the names of
 * routes and virtual hosts in pilot/pkg/networking/core.
 */
import { expect, test } from 'vitest';
import {
  analyze,
  buildBootstrap,
  buildFilter,
  callCluster,
  header,
  item,
  mentioning,
  rule,
  shop,
  TENANT,
  typed,
  USER,
} from './support.ts';
import { CLAIM } from './traffic-cases.ts';

const MANAGER = 'envoy.filters.network.http_connection_manager';
const CLUSTER = 'outbound|8081||weir.limits.svc.cluster.local';
const LABELS = { app: 'gateway' };

const object = (kind: string, name: string, spec: object): object => ({
  kind,
  metadata: { name, namespace: 'limits' },
  spec,
});
const SITE = [
  object('Service', 'weir', {
    ports: [
      { name: 'http', port: 8080 },
      { name: 'grpc', port: 8081 },
    ],
  }),
  object('Service', 'gateway', { selector: LABELS, ports: [{ port: 80, targetPort: 8080 }] }),
  object('Gateway', 'site', { servers: [{ port: { number: 443 }, hosts: ['*/shop.example'] }] }),
  object('VirtualService', 'shop', {
    hosts: ['shop.example'],
    http: [{ name: 'login' }, { name: 'signin', match: [{ name: 'page' }] }],
  }),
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
const SIDECAR = { context: 'SIDECAR_INBOUND' };

test.each<[string, object]>([
  [
    `'envoy.http_connection_manager' with '${MANAGER}', and 'envoy.router' with 'envoy.filters.http.router'`,
    insert(before('envoy.http_connection_manager', 'envoy.router')),
  ],
  ["'envoy.cors' with 'envoy.filters.http.cors'", insert(before(MANAGER, 'envoy.cors'))],
  [
    'envoy.filters.network.tcp_proxy',
    patch('NETWORK_FILTER', 'INSERT_BEFORE', calling(CLUSTER), before('envoy.tcp_proxy')),
  ],
  ['only v3 types', insert(ROUTER, V2)],
  ['Use typed_config', insert(ROUTER, { name: 'envoy.rate_limit', config: {} })],
  ['REPLACE needs the name', insert(before(MANAGER), undefined, 'REPLACE')],
  ['Match on listener', insert({ routeConfiguration: {} })],
  ['Match on routeConfiguration', patch('VIRTUAL_HOST', 'MERGE', LIST, ROUTER)],
  ['ignores REPLACE for HTTP_ROUTE', patch('HTTP_ROUTE', 'REPLACE', { route: LIST })],
  [
    'ignores ADD for ROUTE_CONFIGURATION',
    patch('ROUTE_CONFIGURATION', 'ADD', { virtual_hosts: [LIST] }),
  ],
  ['without domains', limitHost(undefined, LIST, 'INSERT_BEFORE')],
  ['without match', patch('HTTP_ROUTE', 'ADD', { route: LIST })],
  ['Set portNumber: 8080', insert(before(MANAGER, undefined, { portNumber: 80 }))],
  ['on port 443, not on 80', limitHost({ vhost: { name: 'shop.example:80' } })],
  ['NAMESPACE/NAME', limitHost({ gateway: 'site' })],
  ["Use 'signin.page'", limitRoute('signin')],
  ["has no route named 'shop'", limitRoute('shop')],
  ["has no route named 'cart'", limitRoute('cart', 'shop.example:443')],
  ["named 'default'", limitRoute('login', undefined, SIDECAR)],
])('an ignored patch is reported with %s', (text, broken) => {
  const { problems } = checkObjects(...SITE, envoyFilter([broken]));
  expect(problems).toContainEqual({
    ...(problems.find(({ message }) => message.includes(text)) ?? { text }),
    code: 'patch-ignored',
  });
});

test.each([
  ['outbound|8081||weir.weir.svc.cluster.local', CLUSTER],
  ['outbound|8080||weir.limits.svc.cluster.local', CLUSTER],
  ['outbound|9000||weir.limits.svc.cluster.local', CLUSTER],
  ['outbound|8081||weir.limits', CLUSTER],
  ['outbound|8081|weir.limits.svc.cluster.local', 'outbound|PORT||HOST'],
])('the cluster %s contradicts the Service', (cluster, fix) => {
  const report = checkObjects(
    ...SITE,
    envoyFilter([insert(ROUTER, calling(cluster)), limitHost()]),
  );
  expect(report).toMatchObject({
    codes: ['cluster-address'],
    problems: [mentioning(`Use ${fix}`)],
  });
});

test.each([
  ['weir.default.svc.cluster.local', 8081, ['cluster-address']],
  ['weir.limits.svc.cluster.local', 8080, ['cluster-address']],
  ['weir.limits.svc.cluster.local', 8081, []],
  ['weir.example', 80, []],
])('a cluster that a patch adds for %s:%i', (host, port, codes) => {
  const { clusters } = buildBootstrap({}, port).static_resources;
  const cluster = JSON.parse(JSON.stringify(clusters[1]).replace('127.0.0.1', host));
  const patches = [patch('CLUSTER', 'ADD', cluster), insert(ROUTER, calling('weir')), limitHost()];
  expect(checkObjects(...SITE, envoyFilter(patches)).codes).toEqual(codes);
});

test('copies of an EnvoyFilter in two files are alternatives', () => {
  const copy = envoyFilter([insert(), limitHost()]);
  expect(analyze(shop(rule('user')), copy, copy).problems).toEqual([]);
});

test('EnvoyFilters with one name in two namespaces apply together', () => {
  const root = {
    ...envoyFilter([insert()]),
    metadata: { name: 'limits', namespace: 'istio-system' },
  };
  expect(analyze(shop(rule('user')), root, envoyFilter([limitHost()])).problems).toEqual([]);
});

test('items that differ only in a field that Istio drops count twice', () => {
  const rate_limits = ['a', 'b'].map((descriptor_value) =>
    item(header('user', { descriptor_value })),
  );
  const patches = [insert(), limitHost(undefined, { rate_limits })];
  expect(checkObjects(envoyFilter(patches)).codes).toEqual(['counted-twice']);
});

const BY_CLAIM = limitHost(undefined, { rate_limits: [item(CLAIM)] });

test.each([insert(before(MANAGER)), insert(ROUTER, undefined, 'INSERT_FIRST')])(
  "a filter at the start of the list runs before Istio's jwt_authn (%#)",
  (first) => {
    expect(checkObjects(envoyFilter([first, BY_CLAIM])).codes).toEqual(['missing-input']);
  },
);

const LOG = {
  access_log: [
    {
      typed_config: {
        format: '%RESP(x-envoy-ratelimited)% %DYNAMIC_METADATA(envoy.filters.http.ratelimit)%',
        json_format: { ratelimit: '%RESP(x-ratelimit-limit)%' },
      },
    },
  ],
};

test.each<[string, object[]]>([
  ['a claim after jwt_authn', [insert(), BY_CLAIM]],
  [
    'the names and ports of the input',
    [
      insert(before(MANAGER, undefined, { portNumber: 8080 })),
      limitRoute('signin.page', 'shop.example:443'),
    ],
  ],
  ['a host of another Gateway', [insert(), limitRoute('cart', 'other.example:80')]],
  [
    'a Service outside the input',
    [insert(ROUTER, calling('outbound|80||other.a.svc.cluster.local')), limitHost()],
  ],
  [
    'another cluster domain',
    [insert(ROUTER, calling('outbound|8081||weir.limits.svc.example')), limitHost()],
  ],
  [
    'an old name that a patch adds',
    [
      insert(ROUTER, { name: 'envoy.ext_authz' }),
      insert(before(MANAGER, 'envoy.ext_authz')),
      limitHost(),
    ],
  ],
  [
    'an old name in a patch that does not concern rate limiting',
    [insert(), limitHost(), insert(before('envoy.http_connection_manager'), { name: 'lua' })],
  ],
  [
    'a patch that only logs',
    [insert(), limitHost(), patch('NETWORK_FILTER', 'MERGE', { typed_config: LOG })],
  ],
  [
    'MERGE_AND_REPLACE_LIST',
    [insert(), limitHost(), limitHost({ vhost: { name: 'a:80' } }, LIST, 'MERGE_AND_REPLACE_LIST')],
  ],
])('accepts %s', (_, patches) => {
  expect(checkObjects(...SITE, envoyFilter(patches)).problems).toEqual([]);
});

test('MERGE_AND_REPLACE_LIST drops the earlier list', () => {
  const patches = [
    insert(),
    limitHost(undefined, { rate_limits: [TENANT] }),
    limitHost(undefined, LIST, 'MERGE_AND_REPLACE_LIST'),
  ];
  expect(checkObjects(envoyFilter(patches)).problems).toEqual([
    mentioning("'tenant=*' is never sent"),
  ]);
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
