/** A test oracle for calendar windows, based on `Intl.DateTimeFormat`. */
import { Unit } from '../../src/core/rules/unit.ts';
import { WEEKDAYS, type Weekday } from '../../src/core/rules/window.ts';

/** Returns a function that formats the local date as `2026-12-23`. */
export function createDateFormatter(timeZone: string): (now: number) => string {
  const format = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short' });
  return (now) => format.format(now);
}

/** Returns a label that is equal for two dates exactly if they are in the same window. */
export function getWindowLabel(unit: Unit, weekStart: Weekday, date: string): string {
  if (unit === Unit.DAY) return date;
  if (unit === Unit.MONTH) return date.slice(0, 7);
  if (unit === Unit.YEAR) return date.slice(0, 4);
  const day = new Date(date);
  while (day.getUTCDay() !== WEEKDAYS.indexOf(weekStart)) day.setUTCDate(day.getUTCDate() - 1);
  return day.toISOString();
}

/**
 * Like `getWindowLabel`, for months and years that begin on the day of `start` (such as `2024-02-29`), or on the last
 * day of a shorter month.
 */
export function getAnchoredWindowLabel(unit: Unit, start: string, date: string): string {
  const [year = 0, month = 0, day = 0] = date.split('-').map(Number);
  const [, startMonth = 0, startDay = 0] = start.split('-').map(Number);
  const clampStartDay = (monthNumber: number) =>
    Math.min(startDay, new Date(Date.UTC(year, monthNumber, 0)).getUTCDate());
  if (unit === Unit.MONTH) return String(year * 12 + month - (day < clampStartDay(month) ? 1 : 0));
  const isBefore = month < startMonth || (month === startMonth && day < clampStartDay(startMonth));
  return String(year - (isBefore ? 1 : 0));
}
