/** The `calendar`, `starts_on`, `timezone` and `week_starts` keys. */
import { describe, expect, test } from 'vitest';
import { parseInChunks } from '../../../src/config/parse-in-chunks.ts';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { weir } from '../../cli/run-weir.ts';

const file = (limit: string, root = ''): string =>
  `domain: d\n${root}\ndescriptors: [{key: k, rate_limit: {${limit}}}]\n`;
const DAY = 'unit: day, requests_per_unit: 5, calendar: true';
const VALID = '1 rule: 0 errors, 0 warnings';

test.each([
  [DAY, '', VALID],
  [DAY, 'timezone: America/New_York', VALID],
  [DAY, 'timezone: asia/kolkata', VALID],
  [`${DAY}, unit_multiplier: 1, algorithm: fixed_window`, 'week_starts: Sunday', VALID],
  [
    DAY,
    'timezone: Europe/Berlni',
    "unknown time zone 'Europe/Berlni'. Did you mean 'Europe/Berlin'?",
  ],
  [DAY, 'timezone: BST', "warning: ambiguous time zone 'BST' is read as Asia/Dhaka"],
  [DAY, 'timezone: cst', "warning: ambiguous time zone 'cst' is read as America/Chicago"],
  ...'CET EET EST GMT HST MET MST UCT UTC WET'
    .split(' ')
    .map((zone) => [DAY, `timezone: ${zone}`, VALID]),
  [DAY, 'timezone: berlin', "Did you mean 'Europe/Berlin'?"],
  [DAY, 'timezone: New York', "Did you mean 'America/New_York'?"],
  [DAY, 'timezone: "+02:00"', "unknown time zone '+02:00'. Use an IANA name such as Europe/Berlin"],
  [
    DAY,
    `timezone: ${'x'.repeat(5000)}`,
    'unknown time zone: the name is too long (5000 characters)',
  ],
  [DAY, 'week_starts: noday', "saturday or sunday, not 'noday'"],
  [
    'unit: day, requests_per_unit: 5',
    'timezone: UTC',
    'timezone has no effect because no limit that it applies to has calendar',
  ],
  [DAY.replace('day', 'second'), '', 'month or year, not second'],
  [DAY.replace('day', 'minute'), '', 'month or year, not minute'],
  [DAY.replace('day', 'hour'), '', 'month or year, not hour'],
  [`${DAY}, unit_multiplier: 2`, '', 'calendar cannot be combined with unit_multiplier'],
  [
    `${DAY}, algorithm: token_bucket`,
    '',
    'calendar cannot be combined with algorithm: token_bucket',
  ],
  [
    `${DAY}, algorithm: sliding_window`,
    '',
    'calendar cannot be combined with algorithm: sliding_window',
  ],
  [`${DAY}, quota: leased`, '', 'calendar cannot be combined with quota: leased'],
  ['unlimited: true, calendar: true', '', 'cannot be combined with unlimited'],
])('weir check: %s, %s: %s', (limit, root, expected) => {
  expect(weir(['check', 'DIR'], { a: file(limit, root) }).printed.join()).toContain(expected);
});

const MONTH = 'unit: month, requests_per_unit: 5, starts_on: day';

test.each([
  [MONTH, VALID],
  ['unit: year, requests_per_unit: 5, starts_on: began', VALID],
  ['unit: year, requests_per_unit: 5, starts_on: 2026-03-15', VALID],
  ['unit: month, requests_per_unit: 5, starts_on: 31', VALID],
  [
    'unit: month, requests_per_unit: 5, starts_on: 32',
    "invalid start day '32': use a day such as 15,",
  ],
  ['unit: month, requests_per_unit: 5, starts_on: -1', "invalid start day '-1'"],
  ['unit: month, requests_per_unit: 5, starts_on: 15th', "invalid start day '15th'"],
  ['unit: month, requests_per_unit: 5, starts_on: true', "invalid start day 'true'"],
  ['unit: month, requests_per_unit: 5, starts_on: 2026-02-30', "invalid start day '2026-02-30'"],
  ['unit: month, requests_per_unit: 5, starts_on: ""', 'starts_on is empty: use a day such as 15'],
  ['unit: year, requests_per_unit: 5, starts_on: 5', 'such as starts_on: 2026-03-05'],
  ['unit: month, requests_per_unit: 5, starts_on: k', "'k' is also a descriptor key"],
  [MONTH.replace('month', 'week'), 'starts_on requires the unit month or year, not week'],
  [`${MONTH}, unit_multiplier: 3`, 'starts_on cannot be combined with unit_multiplier'],
  [
    `${MONTH}, algorithm: sliding_window`,
    'starts_on cannot be combined with algorithm: sliding_window',
  ],
  [
    `${MONTH}, quota: leased`,
    'starts_on cannot be combined with quota: leased. Remove one of them',
  ],
  ['unlimited: true, starts_on: day', 'cannot be combined with unlimited'],
])('weir check: %s: %s', (limit, expected) => {
  expect(weir(['check', 'DIR'], { a: file(limit, 'timezone: UTC') }).printed.join()).toContain(
    expected,
  );
});

test.each([
  ['k=a,day=15', 'starts on: 15'],
  ['k=a', "starts on: 1 (the default day), because 'day' is missing or is not a valid day"],
])('weir explain shows the start day for %s: %s', (descriptor, expected) => {
  const files = { a: file(MONTH, 'on_store_failure: open') };
  const { printed } = weir(['explain', '--config', 'DIR', 'd', descriptor], files);
  expect(printed).toEqual(
    expect.arrayContaining([expected, 'on store failure: open (from the domain)']),
  );
});

test('rejects a starts_on key that a merged file uses as a descriptor key', () => {
  const other = file('unit: day, requests_per_unit: 5').replace('key: k', 'key: day');
  const check = (files: Record<string, string>) => weir(['check', '--merge-domains', 'DIR'], files);
  const expected = "'day' is used by starts_on in one file and as a descriptor key in another";
  expect(check({ a: file(MONTH), b: other }).printed.join()).toContain(expected);
  expect(check({ a: other, b: file(MONTH) }).printed.join()).toContain(expected);
  expect(check({ a: file(MONTH), b: other.replace('key: day', 'key: date') }).code).toBe(0);
});

describe('the time zone', () => {
  const text = `domain: d
descriptors:
  - key: a
    timezone: Europe/Berlin
    descriptors: [{key: b, rate_limit: {${DAY}}}, {key: c, timezone: UTC, rate_limit: {${DAY}}}]
  - {key: b, rate_limit: {${DAY}}}
  - {key: w, week_starts: sunday, rate_limit: {${DAY.replace('day', 'week')}}}
timezone: Asia/Tokyo
`;

  test('is inherited from the nearest ancestor, regardless of key order', () => {
    for (const parsed of [parseLimits('f', text), parseInChunks('f', text)]) {
      expect(parsed?.problems).toEqual([]);
      const timeZones = parsed?.config?.descriptors.map(({ timeZone }) => timeZone);
      expect(timeZones).toEqual([
        'Europe/Berlin',
        'Europe/Berlin',
        'UTC',
        'Asia/Tokyo',
        'Asia/Tokyo',
      ]);
    }
  });

  test.each([
    ['a=1,b=2', ['timezone: Europe/Berlin', 'counter: d[europe/berlin]1:d,1:a,1:b=1:1,2']],
    ['a=1,c=2', ['timezone: UTC', 'counter: d1:d,1:a,1:c=1:1,2']],
    ['b=1', ['timezone: Asia/Tokyo', 'calendar: true']],
    ['w=1', ['timezone: Asia/Tokyo', 'week_starts: sunday', 'counter: wsun[asia/tokyo]1:d,1:w=1']],
  ])('is shown by weir explain: %s', (descriptor, lines) => {
    const { printed } = weir(['explain', '--config', 'DIR', 'd', descriptor], { a: text });
    expect(printed).toEqual(expect.arrayContaining(lines));
  });
});
