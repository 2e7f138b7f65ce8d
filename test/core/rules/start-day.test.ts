import { expect, test } from 'vitest';
import { normalizeStartDay, parseStartDay } from '../../../src/core/rules/start-day.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { EPOCH_CALENDAR } from '../../../src/core/rules/window.ts';

test.each([
  ['15', 15],
  ['05', 5],
  ['5', 5],
  ['31', 31],
  ['2026-03-15', 315],
  ['2026-03-15T23:59:59+02:00', 315],
  ['2026-03-15 10:00', 315],
  ['2024-02-29', 229],
  ['2025-02-29', 0],
  ['2026-04-31', 0],
  ['2026-13-01', 0],
  ['2026-00-01', 0],
  ['2026-01-00', 0],
  ['0', 0],
  ['00', 0],
  ['32', 0],
  ['-1', 0],
  ['1.5', 0],
  ['15.', 0],
  ['015', 0],
  ['2026-3-15', 0],
  ['15 March', 0],
  ['２', 0],
  ['', 0],
  ['null', 0],
])("parses '%s' as day %i", (text, day) => {
  expect(parseStartDay(text)).toBe(day);
});

const [MONTH, YEAR] = [Unit.MONTH, Unit.YEAR];
const BERLIN = { timeZone: 'Europe/Berlin' };

test.each([
  // A month without a 31st uses its last day.
  [MONTH, '31', {}, '2026-01-31T00:00', '2026-01-31T00:00', '2026-02-28T00:00'],
  [MONTH, '31', {}, '2026-02-28T00:00', '2026-02-28T00:00', '2026-03-31T00:00'],
  [MONTH, '31', {}, '2028-02-29T12:00', '2028-02-29T00:00', '2028-03-31T00:00'],
  [MONTH, '31', {}, '2026-04-30T00:00', '2026-04-30T00:00', '2026-05-31T00:00'],
  [MONTH, '29', {}, '2026-02-28T00:00', '2026-02-28T00:00', '2026-03-29T00:00'],
  [MONTH, '29', {}, '2028-02-28T23:59', '2028-01-29T00:00', '2028-02-29T00:00'],
  [MONTH, '2026-03-15', {}, '2026-12-31T00:00', '2026-12-15T00:00', '2027-01-15T00:00'],
  [MONTH, '1', {}, '2026-12-31T00:00', '2026-12-01T00:00', '2027-01-01T00:00'],
  // Windows start at local midnight, before and after daylight saving changes.
  [MONTH, '15', BERLIN, '2026-03-14T23:00', '2026-03-14T23:00', '2026-04-14T22:00'],
  [MONTH, '15', BERLIN, '2026-10-14T22:00', '2026-10-14T22:00', '2026-11-14T23:00'],
  [MONTH, '29', BERLIN, '2026-03-29T00:59', '2026-03-28T23:00', '2026-04-28T22:00'],
  [YEAR, '2024-02-29', {}, '2026-02-27T00:00', '2025-02-28T00:00', '2026-02-28T00:00'],
  [YEAR, '2024-02-29', {}, '2028-02-28T23:59', '2027-02-28T00:00', '2028-02-29T00:00'],
  [YEAR, '2026-03-15', {}, '2027-03-14T23:59', '2026-03-15T00:00', '2027-03-15T00:00'],
  [YEAR, '2026-12-31', {}, '2027-01-01T00:00', '2026-12-31T00:00', '2027-12-31T00:00'],
  // A yearly limit ignores a day without a month.
  [YEAR, '15', {}, '2026-12-31T00:00', '2026-01-01T00:00', '2027-01-01T00:00'],
] as const)('unit %i from %s (%o) at %s: %s to %s', (unit, text, calendar, now, start, end) => {
  const window = EPOCH_CALENDAR.getLocalWindow(
    unit,
    calendar,
    normalizeStartDay(unit, parseStartDay(text)),
  );
  const nowMs = Date.parse(`${now}Z`);
  const iso = [window.findStart(nowMs), window.findEnd(nowMs)].map((time) =>
    new Date(time).toISOString(),
  );
  expect(iso).toEqual([`${start}:00.000Z`, `${end}:00.000Z`]);
  expect(window.findEnd(nowMs) - window.findStart(nowMs)).toBeGreaterThanOrEqual(window.lengthMs);
});

test('each start day has its own window ID, and the 1st keeps the default ID', () => {
  const getWindowId = (unit: Unit, day: number, calendar = {}) =>
    EPOCH_CALENDAR.getLocalWindow(unit, calendar, day).id;
  expect([
    getWindowId(MONTH, 0),
    getWindowId(MONTH, 1),
    getWindowId(MONTH, 15),
    getWindowId(MONTH, 15, BERLIN),
  ]).toEqual(['ocal', 'ocal', 'o15cal', 'o15cal[europe/berlin]']);
  expect([
    getWindowId(YEAR, 0),
    getWindowId(YEAR, 101),
    getWindowId(YEAR, 401),
    getWindowId(YEAR, 315),
  ]).toEqual(['yjan', 'yjan', 'y1apr', 'y15mar']);
});
