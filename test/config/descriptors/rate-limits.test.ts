/** Validation and display of `rate_limits`. */
import { describe, expect, test } from 'vitest';
import { weir } from '../../cli/run-weir.ts';

const file = (fields: string): string => `domain: d\ndescriptors: [{key: k, ${fields}}]\n`;
const HOUR = '{unit: hour, requests_per_unit: 1}';

describe('weir check', () => {
  test.each([
    [
      `rate_limits: [${HOUR}, {name: next, unit: hour, requests_per_unit: 1, shadow_mode: true}]`,
      '2 rules: 0 errors',
    ],
    [
      `rate_limits: [{unit: hour, requests_per_unit: 5, shadow_mode: true}, ${HOUR}]`,
      'rate_limits[0].name warning: another limit in this list has the same window',
    ],
    [`rate_limits: [${HOUR}, {unit: day, requests_per_unit: 5}]`, '0 errors, 0 warnings'],
    [
      `rate_limits: [${HOUR}], rate_limit: ${HOUR}`,
      'rate_limits cannot be combined with rate_limit',
    ],
    [`rate_limits: [${HOUR}, ${HOUR}]`, "another limit in this list is also named '1/hour'"],
    [`rate_limits: [${HOUR}, {unlimited: true}]`, 'unlimited cannot be combined with other limits'],
    [
      `rate_limits: [${HOUR}, {unit: day, requests_per_unit: 1, quota: leased}]`,
      'quota: leased cannot be combined with other limits',
    ],
    [
      `rate_limits: [${Array.from({ length: 9 }, (_, n) => `{unit: day, requests_per_unit: ${n}}`).join()}]`,
      'rate_limits has 9 limits: the maximum is 8',
    ],
    [`rate_limits: ${HOUR}`, 'rate_limits must be a list'],
    ['rate_limits: []', 'rate_limits is empty, so nothing would be limited'],
    ['rate_limits: ', 'rate_limits is empty, so nothing would be limited'],
    ['rate_limits: [{unit: hour, requests_per_unit: -1}]', 'must be an integer'],
  ])('%s: %s', (fields, expected) => {
    expect(weir(['check', 'DIR'], { a: file(fields) }).printed.join()).toContain(expected);
  });
});

test('weir explain shows each limit with its name and its own counter', () => {
  const fields = `rate_limits: [${HOUR}, {name: next, unit: hour, requests_per_unit: 2, shadow_mode: true}]`;
  const explain = ['explain', '--config', 'DIR', 'd', 'k=v'];
  const { printed } = weir(explain, { a: file(fields) });
  expect(printed.filter((line) => /^(rule|limit|counter|a request)/.test(line))).toEqual([
    'rule: k (1/hour)',
    'limit: 1 per hour',
    'counter: h1:d,1:k=v',
    'rule: next (k)',
    'limit: 2 per hour, shadow mode',
    'counter: h#4:next,1:d,1:k=v',
    'a request must be within all of these limits',
  ]);
});
