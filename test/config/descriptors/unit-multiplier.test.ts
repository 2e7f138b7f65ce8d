import { describe, expect, test } from 'vitest';
import { weir } from '../../cli/run-weir.ts';

const file = (limit: string): string =>
  `domain: d\ndescriptors: [{key: k, rate_limit: {${limit}}}]\n`;

/** Returns the first line of `weir check`, starting at the limit's key. */
function checkLimit(limit: string): string {
  const [line = ''] = weir(['check', 'DIR'], { a: file(limit) }).printed;
  return line.replace(/^DIR\/a:\S+ descriptors\[0\]\.rate_limit\./, '');
}

describe('unit_multiplier', () => {
  test('is shown by weir explain and gets its own counter', () => {
    const { printed } = weir(['explain', '--config', 'DIR', 'd', 'k=v'], {
      a: file('unit: minute, unit_multiplier: 5, requests_per_unit: 600'),
    });
    expect(printed).toContain('limit: 600 per 5 minutes');
    expect(printed).toContain('unit_multiplier: 5');
    expect(printed).toContain('counter: 5m1:d,1:k=v');
  });

  test.each([
    ['unit: day, unit_multiplier: 3650', '1 file, 1 rule: 0 errors, 0 warnings'],
    ['unit: second, unit_multiplier: 10000', '1 file, 1 rule: 0 errors, 0 warnings'],
    ['unit: year, unit_multiplier: 1, quota: leased', "'k' has a counter for each value"],
    [
      'unit: year, unit_multiplier: 11',
      'unit_multiplier: 11 makes the window longer than 10 years',
    ],
    ['unit: second, unit_multiplier: 0', 'must be an integer from 1 to 10000, not 0'],
    ['unit: second, unit_multiplier: 10001', 'must be an integer from 1 to 10000, not 10001'],
    ['unit: second, unit_multiplier: "5"', "not '5': remove the quotes"],
    [
      'unit: hour, unit_multiplier: 2, quota: leased',
      'quota: leased cannot be combined with unit_multiplier',
    ],
    ['unlimited: true, unit_multiplier: 2', 'unit_multiplier cannot be combined with unlimited'],
  ])('%s: %s', (limit, problem) => {
    const requests = limit.startsWith('unlimited') ? '' : ', requests_per_unit: 1';
    expect(checkLimit(limit + requests)).toContain(problem);
  });
});
