/**
 * Gregorian calendar arithmetic in UTC, without `Date`, which `src/core` does not use. Months are counted from year 0,
 * so January 2026 is month 2026 × 12. Internally, years start in March so that the leap day comes last.
 */
import type { WallMs } from '../time.ts';

const DAY_MS = 86_400_000;
const DAYS_PER_400_YEARS = 146_097;
/** The number of days from March 1 of year 0 to January 1, 1970. */
const EPOCH_DAY = 719_468;

export function getMonthStart(month: number): WallMs {
  const monthsSinceMarch = month - 2;
  const year = Math.floor(monthsSinceMarch / 12);
  const leapDays = Math.floor(year / 4) - Math.floor(year / 100) + Math.floor(year / 400);
  return (
    (year * 365 + leapDays + countDaysBefore(monthsSinceMarch - year * 12) - EPOCH_DAY) * DAY_MS
  );
}

export function daysInMonth(month: number): number {
  return (getMonthStart(month + 1) - getMonthStart(month)) / DAY_MS;
}

/** Returns the month that contains `now`. */
export function findMonth(now: WallMs): number {
  const day = Math.floor(now / DAY_MS) + EPOCH_DAY;
  // This estimate from the average month length may be off by one.
  let month = Math.floor((day * 400 * 12) / DAYS_PER_400_YEARS) + 2;
  while (getMonthStart(month) > now) month -= 1;
  while (getMonthStart(month + 1) <= now) month += 1;
  return month;
}

/** Formats as `2026-12-24T10:00:00Z`. */
export function formatInstant(instant: WallMs): string {
  const month = findMonth(instant);
  const seconds = Math.floor((instant - getMonthStart(month)) / 1000);
  const day = [
    Math.floor(month / 12),
    padTwoDigits((month % 12) + 1),
    padTwoDigits(1 + seconds / 86_400),
  ].join('-');
  const time = [(seconds / 3600) % 24, (seconds / 60) % 60, seconds % 60]
    .map(padTwoDigits)
    .join(':');
  return `${day}T${time}Z`;
}

function padTwoDigits(number: number): string {
  return String(Math.floor(number)).padStart(2, '0');
}

/** Returns the days before `month` in a year that starts in March. The lengths repeat as 31, 30, 31, 30, 31. */
function countDaysBefore(month: number): number {
  return Math.floor((153 * month + 2) / 5);
}
