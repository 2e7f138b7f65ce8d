import { expect, test } from 'vitest';
import { formatRoutes } from '../../../src/cli/check/route-table.ts';
import {
  analyze,
  buildBootstrap,
  buildFilter,
  callCluster,
  FILTER,
  mentioning,
  plainList,
  rule,
  shop,
  TENANT,
  typedList,
  USER,
} from './support.ts';

const LIMITS = shop(rule('user'));
const SIDECAR = { context: 'SIDECAR_INBOUND' };
const NOT_SENT = ['never-sent', 'unreached'];

function envoyFilter(patch: object, labels: object = {}): object {
  return { kind: 'EnvoyFilter', spec: { workloadSelector: { labels }, configPatches: [patch] } };
}
const insertFilter = (
  match: object = {},
  cluster = 'outbound|8081||weir',
  operation = 'INSERT_BEFORE',
): object =>
  envoyFilter(
    {
      applyTo: 'HTTP_FILTER',
      match: { context: 'GATEWAY', ...match },
      patch: { operation, value: buildFilter(callCluster(cluster)) },
    },
    { app: 'gateway' },
  );
const insertAfter = (name: string): object =>
  insertFilter(
    {
      listener: {
        filterChain: {
          filter: { name: 'envoy.filters.network.http_connection_manager', subFilter: { name } },
        },
      },
    },
    undefined,
    'INSERT_AFTER',
  );
const merge = (applyTo: string, value: object, match: object = {}, labels: object = {}): object =>
  envoyFilter({ applyTo, match, patch: { operation: 'MERGE', value } }, labels);
const limitHost = (match: object = {}, labels: object = {}): object =>
  merge('VIRTUAL_HOST', { rate_limits: [USER] }, match, labels);
const onHost = (name: string): object => ({ routeConfiguration: { vhost: { name } } });
const onSni = (sni: string): object => ({ listener: { filterChain: { sni } } });

test.each<[string, object[], string[]]>([
  ['labels that one pod can have', [insertFilter(), limitHost({}, { istio: 'ingress' })], []],
  [
    'filters on two SNI chains',
    [insertFilter(onSni('a')), insertFilter(onSni('b')), limitHost()],
    [],
  ],
  [
    'one list on two hosts',
    [insertFilter(), limitHost(onHost('a:80')), limitHost(onHost('b:80'))],
    [],
  ],
  ['an appended filter', [insertFilter({}, undefined, 'ADD'), limitHost()], ['invalid']],
  ['a filter after all others', [insertAfter(''), limitHost()], ['invalid']],
  [
    'a filter after the router',
    [insertAfter('envoy.filters.http.router'), limitHost()],
    ['invalid'],
  ],
  ['a filter after another', [insertAfter('envoy.filters.http.cors'), limitHost()], []],
  ['an unknown operation', [insertFilter({}, undefined, 'INSERT'), limitHost()], ['unverified']],
  [
    'misplaced patches',
    [insertFilter(), limitHost(), { kind: 'EnvoyFilter', configPatches: [{}] }],
    ['unverified'],
  ],
  ['conflicting labels', [insertFilter(), limitHost({}, { app: 'shop' })], NOT_SENT],
  ['another context', [insertFilter(), limitHost({ context: 'SIDECAR_INBOUND' })], NOT_SENT],
  ['a host without a port', [insertFilter(), limitHost(onHost('a'))], ['never-sent']],
  [
    "a sidecar's host on a gateway",
    [insertFilter(), limitHost({ context: 'GATEWAY', ...onHost('inbound|http|80') })],
    ['never-sent'],
  ],
  [
    "a sidecar's host on a sidecar",
    [insertFilter(SIDECAR), limitHost({ ...SIDECAR, ...onHost('inbound|http|80') })],
    [],
  ],
  ['a list beside route', [insertFilter(), merge('HTTP_ROUTE', { rate_limits: [USER] })], NOT_SENT],
  ['a repeated filter', [insertFilter(), insertFilter(), limitHost()], ['counted-twice']],
  ['appended lists', [insertFilter(), limitHost(), limitHost(onHost('a:80'))], ['counted-twice']],
  [
    'a replaced typed list',
    [insertFilter(), merge('HTTP_ROUTE', typedList(TENANT)), merge('HTTP_ROUTE', typedList(USER))],
    ['never-sent'],
  ],
  ['a cluster that no patch adds', [insertFilter({}, 'weir'), limitHost()], ['unverified']],
  [
    'a change to the filter',
    [insertFilter(), limitHost(), merge('HTTP_FILTER', { name: FILTER })],
    ['unverified'],
  ],
])('EnvoyFilters with %s', (_, items, codes) => {
  const report = analyze(LIMITS, { kind: 'List', items });
  expect(report.codes).toEqual(codes);
  expect(report.notes).toContainEqual(mentioning('istioctl proxy-config all'));
});

test('the table calls an EnvoyFilter by its kind', () => {
  const filter = { ...insertFilter(), metadata: { name: 'weir' } };
  const { routes } = analyze(LIMITS, filter, limitHost());
  expect(formatRoutes(routes)[0]).toBe('EnvoyFilter weir, host (any): (any)');
});

test.each<[object, string[]]>([
  [{ path: '/virtual_hosts/0/rate_limits', value: [USER] }, []],
  [{ path: '/virtual_hosts/0/routes/1/route/rate_limits/-', value: USER }, []],
  [{ path: '/virtual_hosts/0/routes/0', value: plainList(USER) }, []],
  [{ jsonPath: '$.virtual_hosts[*].routes[*].route', path: 'rate_limits', value: [USER] }, []],
  [{ path: '/virtual_hosts/0/routes/0/rate_limits', value: [USER] }, NOT_SENT],
  [{ op: 'remove', path: '/virtual_hosts/0/rate_limits' }, ['unverified']],
])('an EnvoyPatchPolicy with %j', (operation, codes) => {
  const jsonPatches = Object.entries({
    Cluster: { path: '', value: buildBootstrap({}).static_resources.clusters[1] },
    Listener: {
      path: '/default_filter_chain/filters/0/typed_config/http_filters/0',
      value: buildFilter(),
    },
    RouteConfiguration: operation,
  }).map(([type, fields]) => ({
    type: `v3.${type}`,
    name: 'a',
    operation: { op: 'add', ...fields },
  }));
  expect(analyze(LIMITS, { kind: 'EnvoyPatchPolicy', spec: { jsonPatches } }).codes).toEqual(codes);
});
