/** The output and exit codes of `weir diff`. ../config/edits tests the comparison. */
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../config/support.ts';
import { weir, weirAsync } from './run-weir.ts';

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
  '! shop plan=free: still 1000/day, but the metric name changed',
  '1 new, 5 changed, 1 removed, 3 unchanged. Counters reset for 3 rules',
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

test('a cut of the default does not claim to reject the customers on a plan', () => {
  const file = (requests: number) =>
    `domain: shop\ndescriptors: [{ key: customer, rate_limit: { unit: day, requests_per_unit: ${requests}, plans: { pro: 99 } } }]`;
  const { printed } = weir(['diff', 'DIR/a', 'DIR/b'], { 'a/shop': file(99), 'b/shop': file(3) });
  expect(printed[0]).toContain('so clients without a plan that have already used 3 are rejected');
});

test("a file's errors need no server", async () => {
  const directory = createLimitsDirectory({ shop: `${NEW}foo: 1\n` });
  const { errors } = await weirAsync(['diff', directory, '--server', '127.0.0.1:1']);
  expect(errors[0]).toContain("unknown key 'foo'");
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

test('a name is never reworded, and JSON keeps its released terms', () => {
  const named = OLD.replace('unit: hour', 'name: x on trial, unit: hour');
  const exempt = 'key: b, rate_limit: { unlimited: true, replaces: [{ name: x on trial }] }';
  const { printed } = weir(['diff', 'DIR/a', 'DIR/b', '--json'], {
    'a/d': named,
    'b/d': `${named}  - { ${exempt} }`,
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
