import { describe, expect, it } from 'vitest';
import { UNIT_SECONDS, Unit } from '../../../src/core/rules/unit.ts';
import {
  Calendar,
  type CalendarOptions,
  EPOCH_ALIGNED,
  EPOCH_CALENDAR,
  findMultiplierProblem,
  NO_WINDOW,
  UNIT_MULTIPLIER_MAX,
} from '../../../src/core/rules/window.ts';
import { fc } from '../../support/seeded.ts';

const parseUtc = (text: string): number => Date.parse(`${text}Z`);
const createWindow = (unit: Unit, options: Partial<CalendarOptions> = {}) =>
  new Calendar({ ...EPOCH_ALIGNED, ...options }).getWindow(unit);

describe('a window', () => {
  it.each([
    ['of a second', Unit.SECOND, {}, '2026-12-23T10:00:05.999', 1],
    ['of a week, from Thursday', Unit.WEEK, {}, '2026-01-01T00:00', 604_800_000],
    ['of a month that is 30 days', Unit.MONTH, {}, '1970-01-31T00:00', 30 * 86_400_000],
    ['of a week from Monday', Unit.WEEK, { weekStart: 'Monday' }, '2026-12-27T23:59:59', 1000],
    ['of a week from Monday', Unit.WEEK, { weekStart: 'Monday' }, '2026-12-28T00:00', 604_800_000],
    [
      'of a week from Saturday',
      Unit.WEEK,
      { weekStart: 'Saturday' },
      '2026-12-25T23:00',
      3_600_000,
    ],
    ['of February', Unit.MONTH, { months: true }, '2027-02-01T00:00', 28 * 86_400_000],
    ['of February in a leap year', Unit.MONTH, { months: true }, '2028-02-29T23:00', 3_600_000],
    ['of December', Unit.MONTH, { months: true }, '2026-12-31T23:59:59', 1000],
    ['of a calendar year', Unit.YEAR, { yearStart: 'January' }, '2026-12-31T23:00', 3_600_000],
    ['of a leap year', Unit.YEAR, { yearStart: 'January' }, '2028-01-01T00:00', 366 * 86_400_000],
    ['of a year before April', Unit.YEAR, { yearStart: 'April' }, '2027-03-31T23:00', 3_600_000],
    [
      'of a year from April',
      Unit.YEAR,
      { yearStart: 'April' },
      '2027-04-01T00:00',
      366 * 86_400_000,
    ],
  ] as const)('%s ends at the expected time', (_name, unit, options, now, left) => {
    expect(createWindow(unit, options).computeRemainingMs(parseUtc(now))).toBe(left);
  });

  it('has a TTL of one unit, or until its end for calendar months and years', () => {
    const [now, day] = [parseUtc('2027-01-31T12:00'), 86_400];
    expect(createWindow(Unit.MONTH).computeTtlSeconds(now)).toBe(30 * day);
    expect(createWindow(Unit.MONTH, { months: true }).computeTtlSeconds(now)).toBe(day / 2);
    expect(createWindow(Unit.WEEK, { weekStart: 'Sunday' }).computeTtlSeconds(now)).toBe(7 * day);
    expect(createWindow(Unit.YEAR, { yearStart: 'February' }).computeTtlSeconds(now)).toBe(day / 2);
  });

  it('has a distinct ID for each alignment', () => {
    const all = new Calendar({ months: true, weekStart: 'Monday', yearStart: 'April' });
    const ids = [Unit.DAY, Unit.WEEK, Unit.MONTH, Unit.YEAR].map((unit) => all.getWindow(unit).id);
    expect(ids).toEqual(['d', 'wmon', 'ocal', 'yapr']);
    expect([
      EPOCH_CALENDAR.getWindow(Unit.WEEK).id,
      EPOCH_CALENDAR.getWindow(Unit.MINUTE, 10).id,
    ]).toEqual(['w', '10m']);
    expect(new Set(all.calendarUnits)).toEqual(new Set([Unit.WEEK, Unit.MONTH, Unit.YEAR]));
    expect(EPOCH_CALENDAR.calendarUnits).toEqual([]);
  });

  it('of several units is epoch-aligned, regardless of the calendar', () => {
    const all = new Calendar({ months: true, weekStart: 'Monday', yearStart: 'April' });
    expect(all.getWindow(Unit.MINUTE, 10).computeRemainingMs(parseUtc('2026-12-23T10:19:59'))).toBe(
      1000,
    );
    expect(all.getWindow(Unit.MONTH, 2).epochSeconds).toBe(60 * 86_400);
    expect(all.getWindow(Unit.MINUTE, 10)).toBe(all.getWindow(Unit.MINUTE, 10));
  });

  it('is NO_WINDOW for an unknown unit', () => {
    expect([
      EPOCH_CALENDAR.getWindow(0),
      EPOCH_CALENDAR.getWindow(8),
      EPOCH_CALENDAR.getWindow(9, 5),
    ]).toEqual([NO_WINDOW, NO_WINDOW, NO_WINDOW]);
    expect(NO_WINDOW.computeRemainingMs(5)).toBe(0);
  });

  it('of a calendar month agrees with Date for 800 years', { tags: 'slow' }, () => {
    const month = new Calendar({ ...EPOCH_ALIGNED, months: true }).getWindow(Unit.MONTH);
    for (let number = 0; number < 12 * 800; number += 1) {
      const [start, end] = [Date.UTC(1970, number), Date.UTC(1970, number + 1)];
      expect([month.findStart(end - 1), month.findEnd(start)]).toEqual([start, end]);
    }
  });

  const calendars = [
    EPOCH_CALENDAR,
    new Calendar({ months: true, weekStart: 'Tuesday', yearStart: 'October' }),
  ];
  it('starts where the previous one ends', async () => {
    const time = fc.integer({ min: 0, max: parseUtc('2100-01-01T00:00') });
    const unit = fc.integer({ min: 1, max: UNIT_SECONDS.length - 1 });
    await fc.assert(
      fc.property(fc.constantFrom(...calendars), unit, time, (calendar, windowUnit, now) => {
        const window = calendar.getWindow(windowUnit);
        const [start, end] = [window.findStart(now), window.findEnd(now)];
        expect(start).toBeLessThanOrEqual(now);
        expect(end).toBeGreaterThan(now);
        expect(end - start).toBeGreaterThanOrEqual(window.lengthMs);
        expect([window.findStart(end), window.findEnd(start - 1)]).toEqual([end, start]);
      }),
    );
  });
});

describe('findMultiplierProblem', () => {
  it.each([
    [Unit.MINUTE, 1, null],
    [Unit.MINUTE, UNIT_MULTIPLIER_MAX, null],
    [Unit.MINUTE, 0, 'is outside the range 1 to 10000'],
    [Unit.SECOND, UNIT_MULTIPLIER_MAX + 1, 'is outside the range 1 to 10000'],
    [Unit.YEAR, 10, null],
    [Unit.YEAR, 11, 'makes the window longer than 10 years'],
  ])('%i times %i: %s', (unit, multiplier, expected) => {
    expect(findMultiplierProblem(unit, multiplier)).toBe(expected);
  });
});
