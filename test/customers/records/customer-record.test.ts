/** The stored text of customer records, and partial updates. */
import { expect, test } from 'vitest';
import { parseCustomerLimitSpec } from '../../../src/core/rules/customer-limit.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import {
  applyCustomerChange,
  type CustomerChange,
  parseLimitCell,
} from '../../../src/customers/records/customer-change.ts';
import {
  type CustomerRecord,
  describeCustomerRecord,
  formatCustomerRecord,
  parseCustomerRecord,
  resolveRecordRequests,
  toLegacyText,
} from '../../../src/customers/records/customer-record.ts';
import { compileDomain } from '../../support/rules.ts';

const { rules: RULES } = compileDomain('shop', [
  { key: 'a', limit: { name: 'burst', unit: Unit.HOUR, requestsPerUnit: 50, plans: { pro: 100 } } },
  {
    key: 'b',
    limit: {
      name: 'monthly',
      unit: Unit.MONTH,
      requestsPerUnit: 8,
      plans: { pro: 20 },
      startsOn: { key: '', day: 1 },
    },
  },
]);

function parse(text: string): CustomerRecord {
  const record = parseCustomerRecord(text);
  if (record === null) throw new Error(`invalid record ${text}`);
  return record;
}

function applyTexts(texts: readonly string[]): CustomerRecord {
  return texts.reduce(
    (record, text) => applyCustomerChange(record, parseLimitCell(text), RULES),
    parse(''),
  );
}

test.each([
  ['pro', 'pro', 'pro'],
  ['20 at once', '20 at once', '20 at once'],
  ['steady=05/hour  starts_on: 07', 'steady=5/hour starts_on 7', null],
  ['starts_on 2026-03-15T10:00:00Z', 'starts_on 2026-03-15', null],
  ['{"blocked":true}', null, '0'],
  ['{"plan":"pro","billingDay":"15","blocked":true}', null, '0 starts_on 15'],
  ['{"plan":"pro","limits":["monthly=25"],"billingDay":"15"}', null, 'pro starts_on 15'],
  ['{"plan":"pro","limits":["monthly=0"]}', null, 'monthly=0'],
  ['{"plan":"pro","limits":["monthly=25","7"]}', null, '7'],
  ['{"limits":["9/hour","b=2","a=1"]}', '{"limits":["a=1","b=2","9/hour"]}', 'a=1'],
])('%s has a canonical text, and one that version 0.3.0 parses', (text, canonical, legacy) => {
  expect(formatCustomerRecord(parse(text))).toBe(canonical ?? text);
  expect(toLegacyText(text)).toBe(legacy ?? text);
  expect(parseCustomerLimitSpec(toLegacyText(text))).not.toBeNull();
});

test.each([
  '{"',
  '{"plan":1}',
  '{"blocked":"no"}',
  '{"limits":["pro"]}',
  '{"billingDay":"32"}',
  '5 pro',
])('%s is not a record', (text) => expect(parseCustomerRecord(text)).toBeNull());

test.each([
  [
    ['pro starts_on 15', 'monthly=25/month'],
    'plan pro, monthly=25/month, billing day 15',
    [100, 25],
  ],
  [['80/hour', '500/month'], '80/hour, 500/month', [80, 500]],
  [['monthly=25', '30/month'], '30/month', [null, 30]],
  [['monthly=25', '7'], '7', [7, 7]],
  [['7', 'monthly=25'], 'monthly=25, 7', [7, 25]],
  [['pro', '0', 'pro'], 'plan pro', [100, 20]],
  [['monthly=25', 'pro'], 'plan pro, monthly=25', [100, 25]],
  [['{"blocked":true}', 'pro'], 'blocked, plan pro', [100, 20]],
  [['pro starts_on 15', '{"blocked":true}'], 'blocked', [null, null]],
  [['pro starts_on 15', 'monthly=25', ''], '', [null, null]],
])('the limit cells %j leave the record "%s"', (texts, description, requests) => {
  const record = applyTexts(texts);
  expect(describeCustomerRecord(record)).toBe(description);
  expect(RULES.map((rule) => resolveRecordRequests(record, rule))).toEqual(requests);
});

test('removing a limit by name also removes a number that selects it by unit', () => {
  const change = { limits: [{ name: 'monthly', amount: '' }] };
  const record = applyCustomerChange(applyTexts(['80/hour', '500/month']), change, RULES);
  expect(describeCustomerRecord(record)).toBe('80/hour');
});

test.each<[CustomerChange, string]>([
  [{ billingDay: '32' }, "invalid billing day '32'"],
  [{ limits: [{ name: 'monthly', amount: '1,000' }] }, "invalid limit '1,000'"],
  [{ limits: [{ name: '', amount: 'monthly=5' }] }, "invalid limit 'monthly=5'"],
  [
    { limits: [{ name: 'montly', amount: '5' }] },
    "'montly=5' matches none of the limits of this descriptor: burst=50/hour, monthly=8/month",
  ],
  [{ limits: [{ name: 'montly', amount: '' }] }, "unknown limit 'montly'"],
  [
    {
      limits: [
        { name: 'monthly', amount: '5' },
        { name: '', amount: '6/month' },
      ],
    },
    'set the same limit',
  ],
])('rejects %j', (change, message) => {
  expect(() => applyCustomerChange(parse('pro'), change, RULES)).toThrow(message);
});

test('a limit cell with an unknown JSON field is rejected', () => {
  expect(() => parseLimitCell('{"plan":"pro","block":true}')).toThrow('invalid limit');
});
