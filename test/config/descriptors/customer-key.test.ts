import { expect, test } from 'vitest';
import { weir } from '../../cli/run-weir.ts';

const PLANS = 'rate_limit: {unit: day, requests_per_unit: 1, plans: {pro: 2}}';
const NESTED = `{key: org, ${PLANS}, descriptors: [{key: model, ${PLANS}}]}`;
const file = (root: string, descriptors: string): string =>
  `domain: d\n${root}\ndescriptors: [${descriptors}]\n`;

test.each([
  ['', NESTED, 'add customer_key: org.'],
  [
    '',
    `{key: org, ${PLANS}}, {key: route, value: a, descriptors: [{key: org, ${PLANS}}]}`,
    'add customer_key: org.',
  ],
  [
    '',
    `{key: org, ${PLANS}}, {key: org, value: a, ${PLANS}}, {key: user, ${PLANS}}`,
    '0 errors, 0 warnings',
  ],
  [
    '',
    `{key: route, value: a, descriptors: [{key: org, ${PLANS}}, {key: user, ${PLANS}}]}`,
    '0 errors, 0 warnings',
  ],
  ['customer_key: org', NESTED, '0 errors, 0 warnings'],
  ["customer_key: ''", NESTED, '0 errors, 0 warnings'],
  ['customer_key: Org', NESTED, "no descriptor in this file has the key 'Org'"],
  ['customer_key: org=acme', NESTED, 'customer_key must be one entry key'],
])('weir check with %j and %s prints %j', (root, descriptors, expected) => {
  expect(weir(['check', 'DIR'], { a: file(root, descriptors) }).printed.join()).toContain(expected);
});

test('merged files must agree on customer_key', () => {
  const check = (root: string) =>
    weir(['check', '--merge-domains', 'DIR'], {
      a: file('customer_key: org', NESTED),
      b: file(root, `{key: user, ${PLANS}}`),
    });
  expect(check('').code).toBe(0);
  expect(check('customer_key: user').printed[0]).toContain(
    "must be the same in all files of a domain: DIR/a sets 'org'",
  );
});
