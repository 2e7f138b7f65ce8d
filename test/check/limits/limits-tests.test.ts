/** Limit tests, run through `weir check --tests`. */
import { readFileSync } from 'node:fs';
import { Ajv } from 'ajv';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { parseStep } from '../../../src/check/limits/step.ts';
import { weir } from '../../cli/run-weir.ts';
import { listLimitsExamples, type Outcome } from '../../support/docs/limits-page.ts';

const SHOP = `domain: shop
descriptors:
  - key: path
    rate_limit: { name: pages, unit: second, requests_per_unit: 100 }
  - { key: path, value: /api/*, rate_limit: { name: api, unit: minute, requests_per_unit: 600 } }
  - { key: path, value: /checkout, rate_limit: { name: checkout, unit: minute, requests_per_unit: 5 } }
  - { key: user, rate_limit: { unit: minute, requests_per_unit: 2, algorithm: sliding_window } }
  - { key: free, rate_limit: { unlimited: true } }
`;

/** Returns the output of `weir check` without the summary line. */
function runCheck(tests: string, limits = SHOP): readonly string[] {
  const { printed } = weir(['check', 'DIR/limits', '--tests', 'DIR/tests.yaml'], {
    'limits/shop.yaml': limits,
    'tests.yaml': tests,
  });
  return printed.slice(0, -1).map((line) => line.replace('DIR/tests.yaml', ''));
}

test('the shipped example tests pass', { tags: 'slow' }, () => {
  const { code, printed } = weir(['check', 'config/limits', '--tests', 'config/limits-tests']);
  expect([code, printed]).toEqual([0, ['1 file, 26 rules, 20 tests: 0 errors, 0 warnings']]);
});

test('reports each failing test and runs the others', () => {
  const text = `domain: shop
tests:
  path=/checkout: 5 allowed, then rejected by checkout
  path=/cart: 5 allowed, then rejected
  path=/api/users: limited by pages
  usr=ann: allowed
  free=1: allowed
  user=ann: no limit
  user=bob: 3 allowed
  user=eve: rejected
  path=/checkout + user=ann: 2 allowed, then rejected by checkout
  counters carry over:
    - user=ann: costs 2, allowed
    - wait: 30s
    - user=ann: rejected
    - at: 2026-01-01 00:00
  each test starts from scratch:
    - user=ann: 2 allowed, then rejected
    - at: 2026-01-01 01:02 Europe/Berlin
    - user=ann: costs 1 + 1, allowed
`;
  expect(runCheck(text)).toEqual([
    ':4:3 path=/cart: expected 5 allowed, then rejected; got 100 allowed, then rejected by pages (100/second)',
    ':5:3 path=/api/users: expected limited by pages; got limited by api (600/minute)',
    ':6:3 usr=ann: expected allowed; got no limit',
    ':7:3 free=1: expected allowed; got no limit',
    ':8:3 user=ann: expected no limit; got limited by user (2/minute)',
    ':9:3 user=bob: expected 3 allowed; got 2 allowed, then rejected by user (2/minute)',
    ':10:3 user=eve: expected rejected; got 2 allowed, then rejected by user (2/minute)',
    ':11:3 path=/checkout + user=ann: expected 2 allowed, then rejected by checkout; got 2 allowed, then rejected by user (2/minute)',
    ':16:7 at: 2026-01-01 00:00 is in the past: the test clock is already at 2026-01-01 00:00:30 UTC',
    ':20:7 user=ann: costs 1 + 1 has 2 amounts, but the request has 1 descriptor',
  ]);
});

test.each([
  ['passes', 'allowed'],
  ['1 passes', '1 allowed'],
  ['costs 2, 3 pass', 'costs 2, 3 allowed'],
  ['refused', 'rejected'],
  ['refused by checkout', 'rejected by checkout'],
  ['5 pass, then refused', '5 allowed, then rejected'],
  ['1 passes, then refused by checkout', '1 allowed, then rejected by checkout'],
])("the released wording '%s' means '%s'", (released, current) => {
  expect(parseStep('path=/a', released)).toHaveProperty('expected');
  expect(parseStep('path=/a', released)).toEqual(parseStep('path=/a', current));
  const schema = JSON.parse(readFileSync('config/limits-tests.schema.json', 'utf8')) as object;
  const tests = { 'path=/a': released, 'path=/b': current };
  expect(new Ajv({ strict: false }).validate(schema, { domain: 'shop', tests })).toBe(true);
});

test('a check asks whether a cost fits, and uses no quota', () => {
  const steps = [
    'checks 2, allowed',
    '1 allowed',
    'checks 2, rejected by user',
    'checks 1, allowed',
    'checks 1, rejected',
  ].map((result) => ({ 'user=ann': result }));
  const schema = JSON.parse(readFileSync('config/limits-tests.schema.json', 'utf8')) as object;
  expect(new Ajv({ strict: false }).validate(schema, { domain: 'shop', tests: { steps } })).toBe(
    true,
  );
  const lines = steps.map((step) => `    - user=ann: ${step['user=ann']}\n`).join('');
  expect(runCheck(`domain: shop\ntests:\n  steps:\n${lines}`)).toEqual([
    ':8:7 user=ann: expected checks 1, rejected; got allowed',
  ]);
  expect(parseStep('user=ann', 'checks 1, 5 allowed')).toEqual({
    problem: expect.stringContaining("use 'checks 1, allowed' or 'checks 1, rejected'"),
  });
});

test('reports each syntax mistake in a test file', () => {
  const text = `domain: shop
test: 1
tests:
  path=/cart: 5 passed
  checkout: allowed
  user=bob:
    - user=bob: allowed
      user=eve: allowed
  path=/a: allowed
  path=/a: rejected
  path=/checkout: rejected by chekout
  user=ann: 100001 allowed
  times:
    - wait: 1 minute
    - at: tomorrow
    - nothing
`;
  expect(runCheck(text)).toEqual([
    ':2:1 test: unknown key: expected domain or tests',
    ":4:3 path=/cart: invalid result '5 passed': use 'allowed', 'rejected', '5 allowed, then rejected', 'costs 400, allowed', 'checks 400, rejected', 'no limit' or 'limited by NAME'",
    ':5:3 checkout: invalid request: use key=value. If this line is a test title, put a list of steps under it',
    ":8:7 user=eve: each step must be its own list entry: add '- ' before this line",
    ':10:3 path=/a: duplicate test: to repeat a request, use a list of steps under a title',
    ':10:3 path=/a: expected rejected; got 100 allowed, then rejected by pages (100/second)',
    ':11:3 path=/checkout: rejected by chekout: domain shop has no such limit. Did you mean checkout?',
    ':12:3 user=ann: a step can send at most 100000 requests: give each a higher cost, as in: costs 1000, 50 allowed, then rejected',
    ":14:7 wait: invalid duration '1 minute': use a value such as 30s, 5m, 2h or 1d",
    ":15:7 at: invalid time 'tomorrow': use 2026-01-31 23:59 for UTC, or append a time zone such as Europe/Berlin",
    ":16:7 nothing: invalid step: expected a line such as 'path=/a: allowed'",
  ]);
});

test.each([
  ['tests: [\n', 'the [ on line 2 is not closed'],
  ['tests:\n\tpath=/a: allowed\n\tpath=/b: allowed\n', 'tabs are not allowed'],
  ['tests:\n  path=/a: "allowed\n', 'the " on line 3 is not closed'],
  ['tests:\n  path=/a: costs 4: allowed\n', "contains ': ' must be in quotes"],
  ['tests:\n  a test:\n    - path=/a: allowed\n   - path=/b: allowed\n', 'align them'],
  ['tests:\n  path=/a: allowed\n    path=/b: allowed\n', 'line 4 is indented too far'],
])('the YAML error in %j names its cause', (text, cause) => {
  expect(runCheck(`domain: shop\n${text}`)).toEqual([expect.stringContaining(cause)]);
});

test('fails if the limits or the tests are missing or unusable', { tags: 'slow' }, () => {
  expect(runCheck('domain: shopp\ntests: { path=/a: allowed }\n')).toEqual([
    ":1:9 domain: no limits file has the domain 'shopp'. Did you mean shop?",
  ]);
  expect(runCheck('domain: shop\ntests: { path=/a: allowed }\n', `${SHOP}foo: 1\n`)).toContain(
    ':1:9 domain: tests not run: the limits of domain shop have errors',
  );
  const validTests = 'domain: shop\ntests: { path=/a: allowed }\n';
  expect(runCheck(`${validTests}---\n${validTests}`)).toEqual([
    ':4:1 tests after the first YAML document are not run: put each domain in its own file',
  ]);
  expect(runCheck(validTests + validTests)).toEqual([
    ':3:1 domain: duplicate key: combine the two or remove one',
    ':4:1 tests: duplicate key: combine the two or remove one',
  ]);
  expect(runCheck('domain: shop\n')).toEqual([
    ':1:1 a test file needs a domain and at least one test',
  ]);
  const files = { 'limits/a': SHOP, 'tests/README.md': 'Later.' };
  const { code, printed } = weir(['check', 'DIR/limits', '--tests', 'DIR/tests'], files);
  expect([code, printed[0]]).toEqual([1, 'DIR/tests: no tests found']);
  expect(weir(['check', 'DIR/limits', '--tests', 'DIR/none'], files).code).toBe(1);
  const withoutFlag = weir(['check', 'DIR/limits', 'DIR/tests'], files);
  expect(withoutFlag.printed[0]).toContain(
    'is a directory: pass one directory, or only files. Pass tests with --tests',
  );
});

test('treats a request without a required key as rejected', () => {
  const text = `domain: shop
tests:
  path=/a: no limit
  path=/b: allowed
  path=/c: rejected
`;
  expect(runCheck(text, `${SHOP}required_keys: [site]\n`)).toEqual([
    ':3:3 path=/a: expected no limit; got rejected, because a key in required_keys is missing',
    ':4:3 path=/b: expected allowed; got rejected, because a key in required_keys is missing',
  ]);
});

test('an exempt request is allowed, and a failure names the exemption', () => {
  const limits = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: minute, requests_per_unit: 2 } }
  - { key: role, value: admin, exempt: true }
`;
  const text = `domain: shop
tests:
  user=a + role=admin: 9 allowed
  user=b + role=admin: no limit
  user=c + role=admin: 2 allowed, then rejected
  user=d + role=admin: limited by user
  role=admn: allowed
`;
  const exempt = 'got no limit, because role=admin exempts the request';
  expect(runCheck(text, limits)).toEqual([
    `:5:3 user=c + role=admin: expected 2 allowed, then rejected; ${exempt}`,
    `:6:3 user=d + role=admin: expected limited by user; ${exempt}`,
    ':7:3 role=admn: expected allowed; got no limit',
  ]);
});

test('the schema accepts valid tests and rejects invalid ones', () => {
  const schema = JSON.parse(readFileSync('config/limits-tests.schema.json', 'utf8')) as object;
  const validate = new Ajv({ strict: false }).compile(schema);
  expect(validate(parse(readFileSync('config/limits-tests/example.yaml', 'utf8')))).toBe(true);
  const invalidTest = { 'path=/a': '5 passed' };
  expect(validate({ domain: 'shop', tests: invalidTest })).toBe(false);
  expect(validate({ domain: 'shop', tests: { title: [invalidTest] } })).toBe(false);
});

/** Converts a documented outcome to the steps of a limit test. */
function toSteps({ time, request, result }: Outcome): string[] {
  if (result.startsWith('counted as')) return [];
  const at = time.includes(' ') ? time : `2026-01-01 ${time}`;
  const step = { [request]: result };
  return [...(time === '' ? [] : [JSON.stringify({ at })]), JSON.stringify(step)];
}

test.each(listLimitsExamples().filter(({ outcomes }) => outcomes.length > 0))(
  'the example $title in docs/reference/limits.md passes as a limit test',
  ({ limits, outcomes }) => {
    const steps = outcomes.flatMap(toSteps).map((step) => `    - ${step}\n`);
    const domain = /^domain: (\S+)$/m.exec(limits)?.[1];
    const text = `domain: ${domain}\ntests:\n  as documented:\n${steps.join('')}`;
    expect(steps.length === 0 ? [] : runCheck(text, limits)).toEqual([]);
  },
);

test('a step can put a customer on a plan, give them a number or a billing day, and block them', () => {
  const limits = `domain: shop
descriptors:
  - { key: customer, rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: 2, plans: { pro: 5 } } }
`;
  const tests = `domain: shop
tests:
  upgrade:
    - customer=a: set plan pro, billing day 15
    - customer=a: 5 allowed, then rejected
    - at: 2026-01-15 00:00
    - customer=a: set blocked
    - customer=a: rejected
    - customer=a: set unblocked, monthly=7
    - customer=a: 7 allowed, then rejected
  customer=a: 2 allowed, then rejected
  customer=b: set plan gold
  customer=c: set gold
  customer=d + customer=e: set blocked
`;
  expect(runCheck(tests, limits).toSorted()).toEqual([
    ":12:3 customer=b: set plan gold failed: unknown plan 'gold': expected one of pro",
    expect.stringContaining(":13:3 customer=c: invalid field 'gold'"),
    expect.stringContaining('set takes one descriptor'),
  ]);
});

test('a step can report a cost with the weir_cost entry', () => {
  const text = `domain: shop
tests:
  a reported cost counts beyond the limit:
    - user=ann,weir_cost=reported: limited by user
    - user=ann,weir_cost=reported: costs 9
    - user=ann: rejected
  an upfront cost does not:
    - user=ann: costs 9
    - user=ann: allowed
  user=ann,weir_cost=later: costs 9
`;
  expect(runCheck(text)).toEqual([
    expect.stringContaining("invalid weir_cost 'later': use reported, estimated or upfront"),
  ]);
  expect(runCheck(text.replace('later', 'upfront'))).toEqual([]);
});
