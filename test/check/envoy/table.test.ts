import { expect, test } from 'vitest';
import { formatRoutes } from '../../../src/cli/check/route-table.ts';
import { buildBootstrap, check, header, item, plainList, rule, shop, USER } from './support.ts';

const ANN = rule('user', { value: 'ann' });

test.each<[string, object[], string[]]>([
  ['every value', [rule('user')], ['3/day']],
  ['every value, by wildcard', [rule('user', { value: '*' })], ['3/day']],
  ['one value', [ANN], ['3/day (user=ann)', 'otherwise no limit']],
  ['one value and the rest', [ANN, rule('user')], ['3/day (user=ann)', '3/day (user)']],
  ['no value', [rule('tenant')], ['no limit']],
])('the table shows limits that cover %s', async (_, rules, texts) => {
  const { routes } = await check(shop(...rules), buildBootstrap({ routes: [plainList(USER)] }));
  const lines = formatRoutes(routes).slice(1, -1);
  expect(lines.map((line) => line.split(/ {2,}/).at(-1))).toEqual(texts);
});

test('routes that send the same descriptors form one group, which fits 120 columns', async () => {
  const key = 'k'.repeat(200);
  const limits = shop(
    rule('user'),
    rule(key, {
      value: 'v'.repeat(200),
      rate_limit: { unit: 'day', requests_per_unit: 1_234_567_890 },
    }),
  );
  const { routes } = await check(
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
