import { expect, test } from 'vitest';
import { weir } from '../../cli/run-weir.ts';

const file = (limit: string): string =>
  `domain: d\ndescriptors: [{key: k, rate_limit: {${limit}}}]\n`;
const HOUR = 'unit: hour, requests_per_unit: 5';

test.each([
  [`${HOUR}, algorithm: token_bucket, burst: 9`, '1 rule: 0 errors, 0 warnings'],
  [`${HOUR}, algorithm: Sliding_Window, unit_multiplier: 6`, '1 rule: 0 errors, 0 warnings'],
  [`${HOUR}, algorithm: fixed_window`, '1 rule: 0 errors, 0 warnings'],
  [
    `${HOUR}, algorithm: leaky`,
    "must be fixed_window, sliding_window or token_bucket, not 'leaky'",
  ],
  [`${HOUR}, burst: 9`, 'burst requires algorithm: token_bucket'],
  [`${HOUR}, algorithm: sliding_window, burst: 9`, 'burst requires algorithm: token_bucket'],
  [`${HOUR}, algorithm: token_bucket, burst: 0`, 'must be an integer from 1 to 4294967295'],
  [
    `${HOUR}, algorithm: token_bucket, quota: leased`,
    'token_bucket cannot be combined with quota: leased',
  ],
  ['unlimited: true, algorithm: token_bucket', 'cannot be combined with unlimited'],
  ['unlimited: true, plans: {pro: 1}', 'plans has no effect with unlimited. Remove it'],
  ['unlimited: true, hidden: true', 'hidden has no effect with unlimited. Remove it'],
  [`${HOUR}, quota: leased, warn_near: true`, 'warn_near has no effect with quota: leased'],
  [
    `${HOUR}, algorithm: token_bucket, suggest: true`,
    'suggest has no effect with algorithm: token_bucket',
  ],
  [`${HOUR}, algorithm: fixed_window, suggest: true, hidden: true`, '0 errors, 0 warnings'],
  ['unit: day, requests_per_unit: 0, algorithm: token_bucket, burst: 3', 'set requests_per_unit'],
  ['unit: year, requests_per_unit: 1, algorithm: token_bucket, burst: 11', 'more than 10 years'],
  [
    'unit: day, unit_multiplier: 365, requests_per_unit: 1, algorithm: token_bucket, burst: 10',
    '1 rule: 0 errors, 0 warnings',
  ],
])('weir check: %s: %s', (limit, expected) => {
  expect(weir(['check', 'DIR'], { a: file(limit) }).printed.join()).toContain(expected);
});

test('weir explain shows the algorithm and its own counter key, regardless of KEY_FORMAT', () => {
  const files = { a: file(`${HOUR}, algorithm: token_bucket, burst: 9`) };
  const args = ['explain', '--config', 'DIR', 'd', 'k=v', '--reference-keys'];
  expect(weir(args, files).printed).toEqual(
    expect.arrayContaining(['algorithm: token_bucket', 'burst: 9', 'counter: htb1:d,1:k=v']),
  );
});
