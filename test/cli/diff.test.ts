/** `weir diff`: the effect of a change to limits files. */
import { expect, test } from 'vitest';
import { weir } from './run-weir.ts';

const OLD = `domain: shop
descriptors:
  - { key: path, value: /checkout, rate_limit: { unit: minute, requests_per_unit: 5 } }
  - { key: path, value: /search, rate_limit: { unit: minute, unit_multiplier: 10, requests_per_unit: 30 } }
  - { key: path, value: /export, rate_limit: { unit: hour, requests_per_unit: 10 } }
  - { key: path, value: /api/*, rate_limit: { unit: minute, requests_per_unit: 600 } }
  - { key: path, value: /api/*/report, rate_limit: { unit: minute, requests_per_unit: 10 } }
  - { key: path, rate_limit: { unit: second, requests_per_unit: 100 } }
  - { key: plan, values: [free, trial], rate_limit: { unit: day, requests_per_unit: 1000 } }
  - { key: ip, cidr: [10.0.0.0/8], rate_limit: { unlimited: true } }
  - key: tenant
    descriptors: [{ key: plan, rate_limit: { unit: day, requests_per_unit: 9 } }]
`;
const NEW = `domain: shop
descriptors:
  - { key: path, value: /checkout, rate_limit: { unit: minute, requests_per_unit: 10 } }
  - { key: path, value: /search, rate_limit: { unit: hour, requests_per_unit: 180 } }
  - { key: path, value: /api/*/report, rate_limit: { unit: minute, requests_per_unit: 10 } }
  - { key: path, value: /api/*, rate_limit: { unit: minute, requests_per_unit: 600 } }
  - { key: path, rate_limit: { unit: second, requests_per_unit: 100 } }
  - { key: plan, values: [free], rate_limit: { unit: day, requests_per_unit: 1000 } }
  - { key: ip, cidr: [10.0.0.0/8], rate_limit: { unlimited: true } }
  - key: tenant
    descriptors: [{ key: plan, rate_limit: { unit: day, requests_per_unit: 9, algorithm: sliding_window } }]
`;
const CHANGES = [
  '! shop path=/checkout: 10/minute (was 5/minute), 2 times higher. Counters carry over',
  '! shop path=/search: 180/hour (was 30/10 minutes). Counters reset, because the window changed',
  '- shop path=/export: 10/hour (now 100/second under rule path), 36,000 times higher. Counters reset, because the window changed',
  '+ shop path=/api/*/report: 10/minute (was 600/minute under rule path=/api/*), 60 times lower. Counters carry over, so clients that have already used 10 are rejected immediately',
  '! shop plan=trial: no limit (was 1000/day)',
  '! shop tenant,plan: 9/day by sliding_window (was 9/day). Counters reset, because the algorithm changed',
  '1 new, 4 changed, 1 removed, 4 unchanged. Counters reset for 3 rules',
];

test('reports the effect of a change, including on rules that were not edited', () => {
  const files = { 'a/shop': OLD, 'b/shop': NEW };
  const diff = (...args: string[]) => weir(['diff', ...args], files);
  expect(diff('DIR/a', 'DIR/b')).toEqual({ code: 0, printed: CHANGES, errors: [] });
  expect(diff('DIR/a', 'DIR/b', '--exit-code').code).toBe(1);
  const same = diff('DIR/a', 'DIR/a/shop', '--exit-code');
  expect([same.code, same.printed]).toEqual([0, ['No changes: 10 unchanged']]);
  const { printed } = diff('DIR/a', 'DIR/b', '--json');
  expect((JSON.parse(printed.join('\n')) as { changes: unknown[] }).changes[0]).toEqual({
    domain: 'shop',
    rule: 'path_/checkout',
    change: 'changed',
    allows: '10/minute',
    before: '5/minute',
    countersGoOn: true,
    name: 'path=/checkout',
    text: '10/minute (was 5/minute), 2 times higher. Counters carry over',
  });
});

test('reports a changed behavior when the limit stays the same', () => {
  const rule = (terms: string, root = '') =>
    `domain: d\n${root}descriptors:\n  - { key: a, ${terms} }\n`;
  const limit = 'rate_limit: { unit: hour, requests_per_unit: 5, algorithm: token_bucket';
  const files = {
    'a/d': rule(`${limit}, burst: 4 }, on_store_failure: open`),
    'b/d': rule(`${limit}, burst: 1 }, quota_mode: true`, 'charge: all_or_nothing\n'),
  };
  expect(weir(['diff', 'DIR/a', 'DIR/b'], files).printed[0]).toMatch(
    /^! d a: still 5\/hour by token_bucket, but burst, charge, on_store_failure, quota_mode changed$/,
  );
});

const EACH = 'rate_limit: { unit: minute, requests_per_unit: 100 }';
const FREE = EACH.replace('100', '10');
const file = (...descriptors: string[]): string =>
  `domain: shop\ndescriptors:\n${descriptors.map((its) => `  - { ${its} }\n`).join('')}`;
const CUSTOMER = `key: customer, ${EACH}`;
const PLAN = `key: plan, descriptors: [{ key: user, ${EACH} }]`;
const freeWith = (limit: string) =>
  `key: plan, values: [free, trial], descriptors: [{ key: user, ${limit} }]`;
const network = (bits: number, limit: string) => `key: ip, cidr: [10.0.0.0/${bits}], ${limit}`;
const NAMED = `key: path, rate_limit: { name: each, unit: minute, requests_per_unit: 100 }`;

test.each([
  [
    'a value without a limit that takes requests away from the catch-all rule',
    [CUSTOMER],
    [CUSTOMER, 'key: customer, value: acme'],
    ['! shop customer=acme: no limit (was 100/minute under rule customer)'],
  ],
  [
    'such a value in a parent descriptor',
    [`key: tenant, descriptors: [{ ${CUSTOMER} }]`],
    [
      `key: tenant, descriptors: [{ ${CUSTOMER} }]`,
      `key: tenant, value: acme, descriptors: [{ key: plan, ${EACH} }]`,
    ],
    [
      '+ shop tenant=acme,plan: 100/minute (was no limit)',
      '! shop tenant=acme,customer: no limit (was 100/minute)',
    ],
  ],
  [
    'a new value that does not affect other values',
    [`key: tenant, value: a, descriptors: [{ key: user, value: ann, ${EACH} }]`],
    [
      `key: tenant, value: a, descriptors: [{ key: user, value: ann, ${EACH} }]`,
      `key: tenant, value: b, descriptors: [{ key: user, ${EACH} }]`,
    ],
    ['+ shop tenant=b,user: 100/minute (was no limit)'],
  ],
  [
    'rules nested under value lists that share a key',
    [freeWith(FREE), PLAN],
    [freeWith(EACH), PLAN],
    [
      '! shop plan=free,user: 100/minute (was 10/minute), 10 times higher. Counters carry over',
      '! shop plan=trial,user: 100/minute (was 10/minute), 10 times higher. Counters carry over',
    ],
  ],
  [
    'a network that contains a smaller one',
    [network(8, EACH), network(16, EACH)],
    [network(8, FREE), network(16, EACH)],
    [
      '! shop ip=10.0.0.0/8: 10/minute (was 100/minute), 10 times lower. Counters carry over, so clients that have already used 10 are rejected immediately',
    ],
  ],
  [
    'an exemption from another limit',
    [NAMED],
    [
      NAMED,
      'key: customer, value: vip, rate_limit: { unlimited: true, replaces: [{ name: each }] }',
    ],
    ['+ shop customer=vip: unlimited, replacing each (was no limit)'],
  ],
])('reports %s', (_, old, next, changes) => {
  const { printed } = weir(['diff', 'DIR/a', 'DIR/b'], {
    'a/shop': file(...old),
    'b/shop': file(...next),
  });
  expect(printed.slice(0, -1)).toEqual(changes);
});

test('a descriptor with a start day has no limit if the file does not use that key', () => {
  const limit = (terms: string) =>
    `domain: d\ndescriptors: [{key: a, rate_limit: {unit: month, requests_per_unit: 5, ${terms}}}]\n`;
  const files = { 'a/d': limit('starts_on: since'), 'b/d': limit('calendar: true') };
  const changes = (...args: string[]) => weir(['diff', ...args], files).printed.slice(0, -1);
  const same = '! d a: still 5/month, but starts_on changed';
  expect(changes('DIR/a', 'DIR/b')).toEqual([same, '! d a,since=15: no limit (was 5/month)']);
  expect(changes('DIR/b', 'DIR/a')).toEqual([same, '! d a,since=15: 5/month (was no limit)']);
});

test('files with errors are not compared', () => {
  const result = weir(['diff', 'DIR/a', 'DIR/b'], { 'a/shop': OLD, 'b/shop': `${NEW}foo: 1\n` });
  expect(result).toMatchObject({
    code: 2,
    printed: [],
    errors: [
      expect.stringContaining("unknown key 'foo'"),
      'weir: cannot compare: DIR/b has 1 error',
    ],
  });
  expect(weir(['diff', 'DIR/a'], { 'a/shop': OLD }).errors[0]).toBe(
    'weir: diff requires two paths, or one path and --server HOST:PORT',
  );
});

test('reports the numbers of the plans that change', () => {
  const limit = (unit: string, plans: string) =>
    file(`key: a, rate_limit: { unit: ${unit}, requests_per_unit: 5, plans: { ${plans} } }`);
  const diff = (next: string) =>
    weir(['diff', 'DIR/a', 'DIR/b'], {
      'a/d': limit('minute', 'pro: 600, free: 1'),
      'b/d': next,
    }).printed.slice(1, -1);
  expect(diff(limit('minute', 'pro: 6, free: 1, team: 9'))).toEqual([
    '    pro: 600/minute → 6/minute',
    '    team: not defined → 9/minute',
  ]);
  expect(diff(limit('hour', 'pro: 600'))).toEqual([
    '    pro: 600/minute → 600/hour',
    '    free: 1/minute → not defined',
  ]);
});

test('a name is never reworded, and JSON keeps its released terms', () => {
  const named = NAMED.replace('each', 'x on trial');
  const exempt = 'key: b, rate_limit: { unlimited: true, replaces: [{ name: x on trial }] }';
  const { printed } = weir(['diff', 'DIR/a', 'DIR/b', '--json'], {
    'a/d': file(named),
    'b/d': file(named, exempt),
  });
  expect(JSON.parse(printed.join('\n'))).toMatchObject({
    changes: [
      {
        allows: 'unlimited, in place of x on trial',
        text: 'unlimited, replacing x on trial (was no limit)',
      },
    ],
  });
});

const KEPT = 'name: monthly, unit: month, calendar: true, requests_per_unit: 10, keep_periods: 3';
const formatKept = (limits: string, zone = 'Calcutta'): string =>
  `domain: shop\ntimezone: Asia/${zone}\ndescriptors: [{ key: customer, rate_limits: [${limits}] }]`;
const TRIAL = '{ name: trial, unit: month, calendar: true, requests_per_unit: 5';

test.each([
  [formatKept(`{ ${KEPT} }, ${TRIAL}, shadow_mode: true }`), /Counters carry over$/],
  [formatKept(`{ ${KEPT} }, ${TRIAL} }`), /reset, because .* became the smallest.* separate row$/],
  [formatKept(`{ ${KEPT} }`, 'Kolkata'), /reset, because .* the same zone.* separate row$/],
  [formatKept(`{ ${KEPT} }`, 'Tokyo'), /reset, because the time zone changed\. Recorded usage/],
  [formatKept(`{ ${KEPT.replace(', keep_periods: 3', '')} }`), /new usage is not recorded$/],
  ['domain: shop', /Recorded usage stays listed, but new usage is not recorded$/],
])('says why counters reset, and how usage is affected (%#)', (next, expected) => {
  const files = { 'a/shop': formatKept(`{ ${KEPT} }`), 'b/shop': next };
  expect(weir(['diff', 'DIR/a', 'DIR/b'], files).printed[0]).toMatch(expected);
});
