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
  USER,
} from './support.ts';
import { API_ONLY, cel } from './traffic-cases.ts';

const listRows = (limits: object, ...routes: object[]) =>
  analyze(limits, buildBootstrap({ routes })).routes;

const ANN = rule('user', { value: 'ann' });

test.each<[string, object[], string[]]>([
  ['every value', [rule('user')], ['3/day']],
  ['every value, by wildcard', [rule('user', { value: '*' })], ['3/day']],
  ['one value', [ANN], ['3/day (user=ann)', 'otherwise no limit']],
  ['one value and the rest', [ANN, rule('user')], ['3/day (user=ann)', '3/day (user)']],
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
