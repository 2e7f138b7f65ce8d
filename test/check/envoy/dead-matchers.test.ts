/** Conditions and costs that cannot work, beside unusual ones that can. item-mistakes.ts has those that also run on Envoy. */
import { expect, test } from 'vitest';
import { analyze, buildBootstrap, expectFindings, rule, shop, typedList, USER } from './support.ts';
import { AFTER, getLimits, is, LIMITER, mutate, overwrite, when } from './traffic-cases.ts';

function checkMatcher(name: string, kind: string, value: string, filters = [LIMITER]) {
  const matcher = is(name, kind === 'regex' ? { safe_regex: { regex: value } } : { [kind]: value });
  const variant = { ...when([matcher], { prefix: '/' }), filters };
  return analyze(getLimits(variant), buildBootstrap(variant)).problems;
}

test.each([
  ['path', 'prefix', '/checkout', 'Add the colon'],
  ['Path', 'regex', '(?i)/a.*', 'Add the colon'],
  ['method', 'regex', 'POST|PUT', 'Add the colon'],
  ['authority', 'prefix', 'shop.example', 'Add the colon'],
  [':host', 'prefix', 'shop.example', "':authority'"],
  ['user_agent', 'contains', 'GPTBot', "Use 'user-agent'"],
  [':path', 'prefix', '/checkout/*', 'a pattern'],
  [':path', 'prefix', '/checkout*', 'a pattern'],
  [':path', 'suffix', '*.json', 'a pattern'],
  [':path', 'contains', '/users/*/orders', 'a pattern'],
  [':path', 'prefix', '/users/{id}/orders', 'a pattern'],
  [':path', 'prefix', '/users/:id/orders', 'a pattern'],
  [':path', 'prefix', '/users/[^/]+/orders', 'a pattern'],
  [':path', 'exact', '/users/.*', 'a pattern'],
  [':path', 'prefix', '/search|/export', 'a pattern'],
  [':path', 'prefix', '/(search|export)', 'a pattern'],
  [':path', 'regex', '/users/*/orders', 'a path segment'],
  [':path', 'regex', '/users/{id}/orders', 'a path segment'],
  [':method', 'exact', 'POST|PUT', 'a pattern'],
  [':method', 'regex', 'post|put', 'uppercase'],
  [':method', 'regex', '^(?:POST|Put)$', 'uppercase'],
  [':method', 'regex', 'POST | PUT', 'no spaces'],
  [':method', 'regex', 'POST,PUT', 'commas'],
  [':authority', 'suffix', '*.example', 'a pattern'],
  ['user-agent', 'contains', 'GPTBot|ClaudeBot', 'a pattern'],
  ['user-agent', 'exact', '*GPTBot*', 'a pattern'],
])('warns of %s with %s %s, without quoting the value', (name, kind, value, text) => {
  const problems = checkMatcher(name, kind, value);
  expect(problems).toMatchObject([{ code: 'never-sent', message: expect.stringContaining(text) }]);
  expect(problems[0]?.message).not.toContain(value);
});

test.each([
  [':method', 'regex', 'BAN|REFRESH'],
  [':method', 'regex', '(?i)post|put'],
  [':method', 'regex', 'POST|post'],
  [':method', 'regex', 'BAN\\w{0,3}'],
  [':scheme', 'exact', 'http'],
  [':path', 'prefix', '/users/auth0|'],
  [':path', 'prefix', '/logs-*/_search'],
  [':path', 'prefix', '/v1/jobs:cancel'],
  [':path', 'prefix', '/:w:/r'],
  [':path', 'prefix', '/search?/a/*'],
  [':path', 'suffix', 'fields=items/*'],
  [':path', 'contains', '/**/'],
  [':path', 'regex', '/*checkout/*'],
  [':path', 'regex', '/a/{1,2}b/\\*/c'],
  ['method', 'exact', 'card'],
  ['path', 'exact', 'fast'],
  ['authority', 'exact', 'https://login.example'],
  ['accept', 'contains', 'image/*'],
  ['x-mode', 'regex', 'fast|slow'],
  ['user-agent', 'prefix', 'shop|ios'],
])('accepts %s with %s %s', (name, kind, value) => {
  expect(checkMatcher(name, kind, value)).toEqual([]);
});

test('accepts any header that an earlier filter adds', () => {
  const filters = [mutate({ append: overwrite('path', '/a') }), LIMITER];
  expect(checkMatcher('path', 'prefix', '/a', filters)).toEqual([]);
});

const checkList = (...items: object[]) =>
  analyze(shop(rule('user')), buildBootstrap({ host: typedList(...items) }));
const computed = (code: string): object => ({ format: `%CEL(${code})%` });

test.each<[string, ...string[]]>([
  ["request.urlpath == '/a' ? 5 : 1", '^never-sent: .*attribute request.urlpath,'],
  ["int(request.header['x-cost'])", '^never-sent: .*attribute request.header,'],
  ["request.url_path == '/request.json' ? 5 : 1"],
  ["request.path in [r'\\', '/request.json'] ? 5 : 1"],
  ['request.total_size // request.body\n'],
  ['has(request.later) ? 5 : 1'],
  ['xds.route_metadata.filter_metadata.request.cost'],
])('the attributes of the cost %s', (code, ...texts) => {
  expectFindings(checkList({ ...USER, hits_addend: computed(code) }), texts);
});

test.each<[object, boolean, object?]>([
  [computed("request.url_path.matches('(?i)^/search') ? 5 : 1"), true],
  [computed("a ? '5' : 'x-batch' in request.headers ? '2' : '1'"), true],
  [{ number: 1 }, true],
  [{ number: 5 }, true],
  [computed('a ? 4 : 0'), false],
  [computed('a ? 0 : b ? 4 : 1'), false],
  [computed('a ? request.size : b ? 4 : 1'), false],
  [computed('(a ? 5 : 1) - 1'), false],
  [computed("request.headers['x-batch'] == 'large' ? 9 : 4"), false],
  [{ format: '%REQ(x-cost)%' }, false],
  [{ number: 0 }, false],
  [{ number: 5, is_negative_hits: true }, false],
  [computed('a ? 5 : 1'), false, AFTER],
])('a plain item beside the cost %j counts twice: %s', (hits_addend, isTwice, more = {}) => {
  const costed = { ...USER, hits_addend, ...more };
  const texts = isTwice ? ['^counted-twice: .*pays both costs'] : [];
  expectFindings(checkList(USER, costed), texts);
  expectFindings(checkList(costed, USER), texts);
});

const SURCHARGED = typedList(USER, { ...USER, hits_addend: { number: 4 } });
const buildHost = (name: string, list: object) => ({
  name,
  domains: [name],
  routes: [{ match: { prefix: '/' }, route: { cluster: 'application' } }],
  ...list,
});
const WEIGHTED = { clusters: [{ name: 'application', weight: 1, ...SURCHARGED }] };

test.each([
  ['a route', { routes: [SURCHARGED] }],
  ['a weighted cluster', { routes: [{ route: { weighted_clusters: WEIGHTED } }] }],
  [
    'one of two hosts',
    {
      routeConfig: { virtual_hosts: [buildHost('a', typedList(USER)), buildHost('b', SURCHARGED)] },
    },
  ],
])('%s can add a fixed surcharge', (_, setup) => {
  expectFindings(analyze(shop(rule('user')), buildBootstrap(setup)), []);
});
