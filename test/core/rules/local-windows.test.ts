/** Compares calendar windows with the local dates of their time zones. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import {
  Calendar,
  EPOCH_ALIGNED,
  EPOCH_CALENDAR,
  WEEKDAYS,
} from '../../../src/core/rules/window.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { createDateFormatter, getWindowLabel } from '../../support/wall-calendar.ts';

const HOUR = 3_600_000;
const parseUtc = (text: string): number => Date.parse(`${text}Z`);

/** Daylight saving changes, leap days and year ends. */
const EDGES = [
  '2026-03-29',
  '2026-10-25',
  '2026-03-08',
  '2026-11-01',
  '2026-04-05',
  '2026-10-04',
  '2028-02-29',
  '2100-02-28',
  '2026-12-31',
].map((date) => parseUtc(`${date}T12:00`));
const time = fc.oneof(
  fc.integer({ min: parseUtc('1990-01-01T00:00'), max: parseUtc('2110-01-01T00:00') }),
  fc
    .tuple(fc.constantFrom(...EDGES), fc.integer({ min: -48 * HOUR, max: 48 * HOUR }))
    .map(([edge, offset]) => edge + offset),
);

const ROUNDS = { short: 30, long: 1000 };

describe.each(['Europe/Berlin', 'America/New_York', 'Australia/Lord_Howe', 'UTC'])(
  '%s',
  (timeZone) => {
    testRounds(
      'has windows that match its days, weeks, months and years',
      ROUNDS,
      async (numRuns) => {
        const toLocalDate = createDateFormatter(timeZone);
        const unit = fc.constantFrom(Unit.DAY, Unit.WEEK, Unit.MONTH, Unit.YEAR);
        await fc.assert(
          fc.property(unit, fc.constantFrom(...WEEKDAYS), time, (its, weekStart, now) => {
            const window = EPOCH_CALENDAR.getLocalWindow(its, { timeZone, weekStart });
            const label = (moment: number) => getWindowLabel(its, weekStart, toLocalDate(moment));
            const [before, start, end, after] = window.getBoundaries(now);
            expect([start, end]).toEqual([window.findStart(now), window.findEnd(now)]);
            expect([label(start), label(end - 1)]).toEqual([label(now), label(now)]);
            expect([label(start - 1), label(end)]).not.toContain(label(now));
            expect([before, after]).toEqual([window.findStart(start - 1), window.findEnd(end)]);
            expect(end - start).toBeGreaterThanOrEqual(window.lengthMs);
          }),
          { numRuns },
        );
      },
    );
  },
);

test.each([
  ['Europe/Berlin', '2026-03-29T10:00', '2026-03-28T23:00', 23],
  ['Europe/Berlin', '2026-10-25T10:00', '2026-10-24T22:00', 25],
  ['Australia/Lord_Howe', '2026-10-04T10:00', '2026-10-03T13:30', 23.5],
  // Daylight saving time starts at midnight, so the day starts at 01:00.
  ['Africa/Cairo', '2026-04-24T10:00', '2026-04-23T22:00', 23],
  // This zone skipped December 30, 2011.
  ['Pacific/Apia', '2011-12-31T00:00', '2011-12-30T10:00', 24],
  // The date advanced for one minute before the clocks went back an hour.
  ['America/St_Johns', '2006-10-29T02:30:30', '2006-10-28T02:30', 25],
  ['America/St_Johns', '2006-10-29T12:00', '2006-10-29T03:30', 24],
])('the day of %s at %s begins at %s and has %d hours', (timeZone, now, start, hours) => {
  const window = EPOCH_CALENDAR.getLocalWindow(Unit.DAY, { timeZone });
  expect(new Date(window.findStart(parseUtc(now))).toISOString()).toBe(`${start}:00.000Z`);
  expect(window.findEnd(parseUtc(now)) - window.findStart(parseUtc(now))).toBe(hours * HOUR);
});

test('UTC calendar windows equal those of the calendar settings, and days stay epoch-aligned', () => {
  const all = new Calendar({ months: true, weekStart: 'Monday', yearStart: 'January' });
  for (const unit of [Unit.DAY, Unit.WEEK, Unit.MONTH, Unit.YEAR]) {
    expect(EPOCH_CALENDAR.getLocalWindow(unit, {}).id).toBe(all.getWindow(unit).id);
  }
  expect(EPOCH_CALENDAR.getLocalWindow(Unit.DAY, {}).epochSeconds).toBe(86_400);
  expect(new Calendar(EPOCH_ALIGNED).getLocalWindow(Unit.WEEK, { weekStart: 'Thursday' }).id).toBe(
    'w',
  );
});

test('time zone names are case-insensitive', () => {
  const its = EPOCH_CALENDAR.getLocalWindow(Unit.DAY, { timeZone: 'Europe/Berlin' });
  expect(EPOCH_CALENDAR.getLocalWindow(Unit.DAY, { timeZone: 'europe/BERLIN' })).toBe(its);
});
