import { expect, test } from 'vitest';
import { formatRoutes } from '../../src/cli/envoy-report.ts';
import { buildBootstrap, check, plainList, rule, shop, USER } from './support.ts';

const ANN = rule('user', { value: 'ann' });

test.each<[string, object[], string]>([
  ['every value', [rule('user')], '3/day'],
  ['every value, by wildcard', [rule('user', { value: '*' })], '3/day'],
  ['one value', [ANN], '3/day (user_ann), otherwise no limit'],
  ['one value and the rest', [ANN, rule('user')], '3/day (user_ann), 3/day (user)'],
  ['no value', [rule('tenant')], 'no limit'],
])('the table shows limits that cover %s', async (_, rules, text) => {
  const { routes } = await check(shop(...rules), buildBootstrap({ routes: [plainList(USER)] }));
  expect(formatRoutes(routes)[1]?.split(/ {2,}/).at(-1)).toBe(text);
});
