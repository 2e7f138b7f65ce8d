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
  typed,
  USER,
} from './support.ts';

const ANN = rule('user', { value: 'ann' });

test.each<[string, object[], string[]]>([
  ['every value', [rule('user')], ['3/day']],
  ['every value, by wildcard', [rule('user', { value: '*' })], ['3/day']],
  ['one value', [ANN], ['3/day (user=ann)', 'otherwise no limit']],
  ['one value and the rest', [ANN, rule('user')], ['3/day (user=ann)', '3/day (user)']],
  ['no value', [rule('tenant')], ['no limit']],
])('the table shows limits that cover %s', (_, rules, texts) => {
  const { routes } = analyze(shop(...rules), buildBootstrap({ routes: [plainList(USER)] }));
  const lines = formatRoutes(routes).slice(1, -1);
  expect(lines.map((line) => line.split(/ {2,}/).at(-1))).toEqual(texts);
});

const PLANS = { key: 'plan', descriptors: [rule('user')] };
const API = { generic_key: { descriptor_value: 'api' } };
const OPTIONAL = header('user', { skip_if_absent: true });
const choose = (text: string): object => ({
  extension: {
    name: 'cel',
    typed_config: typed('extensions.rate_limit_descriptors.expr.v3.Descriptor', {
      descriptor_key: 'period',
      text,
    }),
  },
});
const PERIODS = ['peak', 'night'].map((value) => rule('period', { value }));

test.each<[string, object[], object[], string | undefined]>([
  [
    'a sibling rule',
    [PLANS, { key: 'plan', value: 'free' }],
    [header('plan'), header('user')],
    ', such as for plan=free,user=*',
  ],
  [
    'a sibling with the same limits',
    [PLANS, { ...PLANS, value: 'free' }],
    [header('plan'), header('user')],
    undefined,
  ],
  [
    'an optional entry without a rule',
    [rule('generic_key')],
    [API, OPTIONAL],
    ', such as for generic_key=api,user=*',
  ],
  [
    'an omitted entry',
    [{ key: 'generic_key', descriptors: [rule('user')] }],
    [API, OPTIONAL],
    ', such as for generic_key=api',
  ],
  [
    'both forms of an optional entry',
    [rule('generic_key', { descriptors: [rule('user')] })],
    [API, OPTIONAL],
    undefined,
  ],
  [
    'a choice between listed values',
    PERIODS,
    [choose("a ? 'peak' : b ? 'peak' : 'night'")],
    undefined,
  ],
  [
    'a choice of an unlisted value',
    PERIODS,
    [choose("a ? 'peak' : 'day'")],
    ', such as for period=day',
  ],
  ['a choice of a computed value', PERIODS, [choose("a ? 'peak' : 'night' + b")], ''],
])('the table says which requests escape with %s', (_, rules, actions, text) => {
  const { routes } = analyze(
    shop(...rules),
    buildBootstrap({ routes: [plainList(item(...actions))] }),
  );
  expect(/otherwise no limit(.*)/.exec(formatRoutes(routes).join('\n'))?.[1]).toBe(text);
  expect(routes[0]?.descriptors[0]?.partial).toBe(text !== undefined);
});

test('the table names the earlier routes that take requests away from a limit', () => {
  const { routes } = analyze(
    shop(rule('user'), rule('tenant')),
    buildBootstrap({
      routes: [
        { match: { prefix: '/web' } },
        { match: { path_separated_prefix: '/ap' } },
        { match: { safe_regex: { regex: '/img/.+' } } },
        { match: { path: '/api/health' } },
        { match: { prefix: '/api/login' }, ...plainList(USER) },
        { match: { prefix: '/api' }, ...plainList(USER, TENANT) },
      ],
    }),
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

test('routes that send the same descriptors form one group, which fits 120 columns', () => {
  const key = 'k'.repeat(200);
  const limits = shop(
    rule('user'),
    rule(key, {
      value: 'v'.repeat(200),
      rate_limit: { unit: 'day', requests_per_unit: 1_234_567_890 },
    }),
  );
  const { routes } = analyze(
    limits,
    buildBootstrap({
      routes: Array.from({ length: 144 }, (_, index) => ({
        match: { path: `/services/${index}` },
        ...(index === 7 ? {} : plainList(USER, item(header(key)))),
      })),
    }),
  );
  const lines = formatRoutes(routes);
  expect(lines.filter(({ length }) => length > 120)).toEqual([]);
  expect(lines.length).toBeLessThan(20);
  expect(lines).toContain('and 123 more, which --json lists');
  expect(lines.slice(-3)).toEqual(['Listener http, host all: /services/7', '  no limit', '']);
  expect(lines.join('\n')).toContain(' 1234567890/day');
  expect(lines.join('').replaceAll(' ', '')).toContain(`(${key}=${'v'.repeat(200)})`);
});
