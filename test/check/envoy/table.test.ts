import { expect, test } from 'vitest';
import { formatRoutes } from '../../../src/cli/check/route-table.ts';
import {
  analyze,
  buildBootstrap,
  header,
  item,
  plainList,
  rule,
  shop,
  TENANT,
  typedList,
  USER,
} from './support.ts';
import { API_ONLY, cel, GET, is } from './traffic-cases.ts';

const listRows = (limits: object, ...routes: object[]) =>
  analyze(limits, buildBootstrap({ routes })).routes;

const ANN = rule('user', { value: 'ann' });
const DAILY = { rate_limit: { name: 'daily', unit: 'day', requests_per_unit: 3 } };

test.each<[string, object[], string[]]>([
  ['every value', [rule('user')], ['3/day']],
  ['every value, by wildcard', [rule('user', { value: '*' })], ['3/day']],
  ['one value', [ANN], ['3/day (user=ann)', 'otherwise no limit']],
  ['one value and the rest', [ANN, rule('user')], ['3/day (user=ann)', '3/day (user)']],
  [
    'one value and the rest, under one name',
    [{ ...ANN, ...DAILY }, rule('user', DAILY)],
    ['3/day (user_ann)', '3/day (user)'],
  ],
  ['an exemption', [rule('user', { rate_limit: { unlimited: true } })], ['unlimited']],
  ['no value', [rule('tenant')], ['no limit']],
])('the table shows limits that cover %s', (_, rules, texts) => {
  const lines = formatRoutes(listRows(shop(...rules), plainList(USER))).slice(1, -1);
  expect(lines.map((line) => line.split(/ {2,}/).at(-1))).toEqual(texts);
});

const PLANS = { key: 'plan', descriptors: [rule('user')] };
const API = { generic_key: { descriptor_value: 'api' } };
const OPTIONAL = header('user', { skip_if_absent: true });
const PLAN_USER = [header('plan'), header('user')];
const FREE = { key: 'plan', value: 'free' };
const NESTED = { key: 'generic_key', descriptors: [rule('user')] };
const choose = (text: string): object[] => [cel(text, { descriptor_key: 'period' })];
const PERIODS = ['peak', 'night'].map((value) => rule('period', { value }));
const PATHS = [rule('user'), { key: 'user', value: 'outside' }];

/** The last column has the example, or '' if the row needs none. */
test.each<[string, object[], object[], string?]>([
  ['a sibling rule', [PLANS, FREE], PLAN_USER, 'plan=free,user=*'],
  ['a sibling with the same limits', [PLANS, { ...PLANS, ...FREE }], PLAN_USER],
  ['no rule for other values', [{ ...PLANS, ...FREE }], PLAN_USER, ''],
  ['an unlisted optional entry', [rule('generic_key')], [API, OPTIONAL], 'generic_key=api,user=*'],
  ['an omitted entry', [NESTED], [API, OPTIONAL], 'generic_key=api'],
  ['both forms of an optional entry', [rule('generic_key', NESTED)], [API, OPTIONAL]],
  ['an exempt value that no path has', PATHS, [header('user', { header_name: ':path' })]],
  ['a choice between listed values', PERIODS, choose(`a ? 'peak' : b ?"peak":'night' `)],
  ['a choice of an unlisted value', PERIODS, choose("a ? 'peak' : 'day'"), 'period=day'],
  ['a choice of a computed value', PERIODS, choose("a ? 'peak' : 'night' + b"), ''],
  ['a computed first choice', PERIODS, choose("a ? b + 'peak' : 'night'"), ''],
  ['a computed last choice', PERIODS, choose("a ? 'peak' : b + 'night'"), ''],
])('the table says which requests escape with %s', (_, rules, actions, text) => {
  const routes = listRows(shop(...rules), plainList(item(...actions)));
  expect(
    /otherwise no limit(?:, such as for )?(.*)/.exec(formatRoutes(routes).join('\n'))?.[1],
  ).toBe(text);
  expect(routes[0]?.descriptors[0]?.partial).toBe(text !== undefined);
});

test('the table names the earlier routes that take requests away from a limit', () => {
  const routes = listRows(
    shop(rule('user'), rule('tenant')),
    { match: { prefix: '/web' } },
    { match: { path_separated_prefix: '/ap' } },
    { match: { safe_regex: { regex: '/img/.+' } } },
    { match: { path: '/api/health' } },
    { match: { prefix: '/api/login' }, ...plainList(USER) },
    { match: { prefix: '/api' }, ...plainList(USER, TENANT) },
  );
  expect(formatRoutes(routes.slice(-1))).toEqual([
    'Listener http, host all: /api',
    '  shop  user=*    3/day',
    '                  not if the earlier route /api/health matches',
    '  shop  tenant=*  3/day',
    '                  not if the earlier route /api/health or /api/login matches',
    '',
  ]);
});

test('a row counts unknown actions, and omits an earlier route that its item excludes', () => {
  const earlier = { match: { prefix: '/web' } };
  const routes = [earlier, plainList(API_ONLY, item({ cookie: {} }))];
  expect(listRows(shop(rule('header_match')), ...routes)[1]).toMatchObject({
    descriptors: [{ earlierRoutes: [], knownDomain: true }],
    unverified: 1,
  });
});

test('a row has the first 8 limits, and 16 examples of requests that escape', () => {
  const list = (fields: object, name: string): object[] =>
    Array.from({ length: 17 }, (_, index) => ({ key: 'user', value: name + index, ...fields }));
  const limits = shop(...list(rule('user'), 'limited'), ...list({}, 'exempt'));
  expect(listRows(limits, plainList(USER))).toMatchObject([
    { descriptors: [{ limits: { length: 8 }, limitCount: 17, escapes: { length: 16 } }] },
  ]);
});

test('routes that send the same descriptors form one group, which fits 120 columns', () => {
  const key = 'k'.repeat(200);
  const limits = shop(
    rule('user'),
    rule(key, {
      value: 'v'.repeat(200),
      rate_limit: { unit: 'day', requests_per_unit: 1_234_567_890 },
    }),
  );
  const routes = Array.from({ length: 144 }, (_, index) => ({
    match: { path: `/services/${index}` },
    ...(index === 7 ? {} : plainList(USER, item(header(key)))),
  }));
  const lines = formatRoutes(listRows(limits, ...routes));
  expect(lines.filter(({ length }) => length > 120)).toEqual([]);
  expect(lines.length).toBeLessThan(20);
  expect(lines).toContain('and 123 more, which --json lists');
  expect(lines.slice(-3)).toEqual(['Listener http, host all: /services/7', '  no limit', '']);
  expect(lines.join('\n')).toContain(' 1234567890/day');
  expect(lines.join('').replaceAll(' ', '')).toContain(`(${key}=${'v'.repeat(200)})`);
});

const formatTable = (rules: object[], ...routes: object[]): string[] =>
  formatRoutes(listRows(shop(...rules), ...routes)).slice(1, -1);
const ENTRY = { descriptor_key: 'user', descriptor_value: 'a' };
const matching = (headers: object[], more = {}): object =>
  item({ header_value_match: { ...ENTRY, headers, ...more } });
const costing = (hits_addend: object): object => ({ ...USER, hits_addend });
const SECRET = { exact: 'SECRET' };

test.each<[string, object]>([
  [
    "only if :path starts with '/a' (any case)",
    matching([is(':path', { prefix: '/a', ignore_case: true })]),
  ],
  [
    "only if :method matches 'PUT|GET'",
    matching([is(':method', { safe_regex: { regex: 'PUT|GET' } })]),
  ],
  [
    "only if :authority does not end with 'a'",
    matching([{ name: ':authority', suffix_match: 'a', invert_match: true }]),
  ],
  [
    'only if a is present and is not <hidden>',
    matching([{ ...is('a', SECRET), invert_match: true }]),
  ],
  [
    'only if a is not <hidden>',
    matching([{ ...is('a', SECRET), invert_match: true, treat_missing_header_as_empty: true }]),
  ],
  [
    'only if a is <hidden> and b is absent',
    matching([is('A', SECRET), { name: 'b', present_match: false }]),
  ],
  [
    "only if :path contains '?token=<hidden>'",
    matching([is(':path', { contains: '?token=SECRET' })]),
  ],
  ['only if a matches <hidden>', matching([is('a', { safe_regex: { regex: 'SECRET' } })])],
  [
    "only if not (:method is 'GET' and a is present)",
    matching([GET, { name: 'a' }], { expect_match: false }),
  ],
  [
    'only if the query parameter :path is <hidden>',
    item({ query_parameter_value_match: { ...ENTRY, query_parameters: [is(':path', SECRET)] } }),
  ],
  [
    'only if the address is not in <hidden>',
    item({ remote_address_match: { ...ENTRY, address_matcher: { invert_match: true } } }),
  ],
  ['cost 0', costing({ number: 0 })],
  ['refund 2', costing({ number: 2, is_negative_hits: true })],
  ['computed cost', costing({ format: "%CEL(request.id == 'SECRET' ? 0 : 1)%" })],
  ["cost 5, only if :method is 'GET'", { ...matching([GET]), hits_addend: { number: '5' } }],
])('a row says: %s', (text, own) => {
  const routes = listRows(shop(rule('user')), typedList(own));
  expect(formatRoutes(routes)[1]?.split('  ').at(-1)).toBe(`3/day, ${text}`);
  expect(JSON.stringify(routes)).not.toContain('SECRET');
});

test('a row omits a cost that Envoy ignores', () => {
  expect(formatTable([rule('user')], plainList(costing({ number: 5 })))).toEqual([
    '  shop  user=*  3/day',
  ]);
});

test('each limit has its burst and what it replaces, and all share the cost', () => {
  const rate = { unit: 'day', requests_per_unit: 3 };
  const rules = [
    { ...ANN, rate_limit: { ...rate, replaces: [{ name: 'all' }] } },
    rule('user', { rate_limit: { ...rate, name: 'all', algorithm: 'token_bucket', burst: 9 } }),
  ];
  expect(formatTable(rules, typedList(costing({ number: 2 })))).toEqual([
    '  shop  user=*  3/day (user=ann), replaces all',
    '                3/day with a burst of 9 (all)',
    '                for each: cost 2',
  ]);
});

test('a long condition wraps, and its control characters are escaped', () => {
  const prefix = `/${'a'.repeat(300)}`;
  const lines = formatTable(
    [rule('user')],
    typedList(matching([is(':path', { prefix: `${prefix}\u001b` })])),
  );
  expect(lines.filter((line) => line.length > 120 || line.includes('\u001b'))).toEqual([]);
  expect(lines.join('').replaceAll(' ', '')).toContain(prefix);
});

test('routes with different costs form separate groups, unless the report has over 100 routes', () => {
  const routes = Array.from({ length: 101 }, (_, index) => ({
    match: { path: `/${index}` },
    ...typedList(costing({ number: index })),
  }));
  const listCosts = (count: number): string[] =>
    formatTable([rule('user')], ...routes.slice(0, count)).filter((line) => line.includes('cost'));
  expect(listCosts(100)).toHaveLength(100);
  expect(listCosts(101)).toEqual([
    '  shop  user=*  3/day, the cost or condition has 101 variants, which --json lists',
  ]);
});
