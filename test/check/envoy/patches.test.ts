/** Envoy Gateway's EnvoyPatchPolicies. */
import { expect, test } from 'vitest';
import * as support from './support.ts';
import { CLAIM } from './traffic-cases.ts';

const { analyze, buildBootstrap, buildFilter, callCluster, item, rule, shop, USER } = support;
const add = (type: string, path: string, value: unknown, more = {}): object => ({
  type: `v3.${type}`,
  name: 'a',
  operation: { op: 'add', path, value, ...more },
});
const CLUSTER = add('Cluster', '', buildBootstrap({}).static_resources.clusters[1]);
const insert = (chain = 'default_filter_chain', index = 0, value = buildFilter()): object =>
  add('Listener', `/${chain}/filters/0/typed_config/http_filters/${index}`, value);
const route = (path: string, value: unknown, more = {}): object =>
  add('RouteConfiguration', path, value, more);
const select = (jsonPath: string): object => route('rate_limits', [USER], { jsonPath });
const policy = (jsonPatches: object[], name = 'eg'): object => ({
  kind: 'EnvoyPatchPolicy',
  spec: { targetRef: { name }, jsonPatches },
});
const HOST = '/virtual_hosts/0/rate_limits';
const LIST = route(HOST, [USER]);
const checkPatches = (...patches: object[]) =>
  analyze(shop(rule('user')), policy([CLUSTER, ...patches]));

test.each<[string, object]>([
  ['a 0: (any)', LIST],
  ['a 0: 12', route('/virtualHosts/0/routes/12/route/rate_limits/-', USER)],
  ['a 0: 0', route('/virtual_hosts/0/routes/0', support.plainList(USER), { op: 'replace' })],
  ['a: (any)', select('$.virtual_hosts[*].routes.*.route')],
  ["a 10: [?(@.a[0]=='b')]", select(`$['virtual_hosts'][10].routes[?(@.a[0]=='b')]["route"]`)],
  ['a: (any)', route('', support.typedList(USER))],
])('a patch adds a limit to %s', (name, patch) => {
  const { problems, routes } = checkPatches(insert(), patch);
  expect(problems).toEqual([]);
  expect(routes.map((own) => `${own.virtualHost}: ${own.route}`)).toEqual([name, '(any): (other)']);
});

const UNKNOWN = '^unverified: cannot verify how this patch .*egctl';
const BY_CLAIM = route(HOST, [item(CLAIM)]);
const BESIDE = '/virtual_hosts/0/routes/0/rate_limits';
const FIRST = '/default_filter_chain/filters/0/typed_config/http_filters/0/typed_config';
const OWN = `/virtual_hosts/0/typed_per_filter_config/${support.FILTER}`;
const calling = (name: string): object => insert(undefined, 0, buildFilter(callCluster(name)));
const OVERRIDE = route(
  '/typed_per_filter_config/a~1b~0',
  support.perRoute({ rate_limits: [USER] }),
);

test.each<[string, object[], ...string[]]>([
  ['a list beside route', [insert(), route(BESIDE, [USER])], '^never-sent', '^unreached'],
  ['a list that replaces another', [insert(), LIST, LIST], "^never-sent: 'user"],
  ['an appended item', [insert(), LIST, route(`${HOST}/10`, USER)], '^counted-twice'],
  ['an escaped name', [insert(undefined, 0, buildFilter({}, 'a/b~')), OVERRIDE]],
  ['filters in two chains', [insert(), insert('filter_chains/1'), LIST]],
  ['a claim in the first filter', [insert(), BY_CLAIM], '^missing-input'],
  ['a claim in a later filter', [insert(undefined, 1), BY_CLAIM]],
  ["Envoy Gateway's cluster", [calling('ratelimit_cluster'), LIST], '^assumed: .*only while a'],
  ['an unknown cluster', [calling('a'), LIST], '^unverified: cannot verify the cluster'],
  ['a removal', [insert(), LIST, route(HOST, [USER], { op: 'remove' })], UNKNOWN],
  ['a changed filter', [insert(), LIST, add('Listener', '/filters/0/rate_limits', [])], UNKNOWN],
  ['a changed mode', [insert(), LIST, add('Listener', `${FIRST}/requestQuotaMode`, 2)], UNKNOWN],
  ['an unknown per-route field', [insert(), LIST, route(`${OWN}/domian`, 'a')], "field 'domian'"],
  ['a per-route field', [insert(), LIST, route(`${OWN}/domain`, 'shop')]],
  ['a whole listener', [insert(), LIST, add('Listener', '', { rate_limits: [] })], UNKNOWN],
  ['other patches', [insert(), LIST, {}, route('/virtual_hosts/0', null)]],
])('the findings on %s', (_, patches, ...texts) => {
  support.expectFindings(checkPatches(...patches), texts);
});

test("a list does not reach another Gateway's filter", () => {
  const policies = [policy([CLUSTER, insert()]), policy([LIST], 'other')];
  expect(analyze(shop(rule('user')), policies).codes).toEqual(['never-sent', 'unreached']);
});
