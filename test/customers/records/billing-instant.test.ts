import { expect, test } from 'vitest';
import type { Rule } from '../../../src/core/rules/rule.ts';
import { toLocalDate } from '../../../src/customers/records/billing-instant.ts';

function inZones(...zones: string[]): Rule[] {
  return zones.map((timeZone) => ({ startsOn: { timeZone } }) as Rule);
}

test.each([
  ['2026-03-15T06:59:59.999Z', 'America/Los_Angeles', '2026-03-14'],
  ['2026-03-15 07:00:00+00', 'America/Los_Angeles', '2026-03-15'],
  ['2026-03-15T05:29+05:30', 'UTC', '2026-03-14'],
  ['2026-03-15 16:00:00 -0800', 'UTC', '2026-03-16'],
  ['2026-03-15T3:00 PM UTC', 'Asia/Tokyo', '2026-03-16'],
  ['2026-03-15T12:00 AM GMT+1', 'UTC', '2026-03-14'],
  ['2026-03-15T24:00:00Z', 'UTC', '2026-03-16'],
  ['2026-03-15T23:59:60Z', 'UTC', '2026-03-15'],
  ['2026-03-15 02:30:00', 'America/Los_Angeles', '2026-03-15 02:30:00'],
  ['2026-02-30T00:00:00Z', 'UTC', '2026-02-30T00:00:00Z'],
])('the billing day %s in %s is %s', (text, zone, date) => {
  expect(toLocalDate(text, inZones(zone))).toBe(date);
});

test.each([
  '25:00:00Z',
  '24:00:01Z',
  '10:60Z',
  '10:00:61Z',
  '13:00 PM UTC',
  '25:00',
  '10:00+25:00',
])('the time %s is invalid', (time) =>
  expect(() => toLocalDate(`2026-03-15T${time}`, [])).toThrow('has an invalid time'),
);

test('an instant must fall on the same date for all limits', () => {
  const rules = inZones('UTC', 'Asia/Tokyo');
  expect(toLocalDate('2026-03-15T01:00Z', rules)).toBe('2026-03-15');
  expect(() => toLocalDate('2026-03-15T23:00Z', rules)).toThrow('falls on different dates');
});
