/**
 * The day on which a customer's monthly or yearly windows start. It is given as a day of the month or as a date. Every
 * notation of a day parses to the same number, so the notation never affects counter keys.
 */
import { daysInMonth } from './civil-month.ts';
import { Unit } from './unit.ts';

/** Month × 100 + day, such as 315 for March 15. A day without a month is 1 to 31. 0 means none. */
export type StartDay = number;
/** January 1, the default start of a year. */
export const NEW_YEAR: StartDay = 101;

const DAY_PATTERN = /^\d{1,2}$/;
/** A time after the date is ignored. */
const DATE_PATTERN = /^(\d{4})-(\d\d)-(\d\d)(?:[T ].*)?$/;

/** Parses `15`, `2026-03-15` or `2026-03-15T10:00:00Z`. Returns 0 if the text is invalid. */
export function parseStartDay(text: string): StartDay {
  if (DAY_PATTERN.test(text)) return Number(text) > 31 ? 0 : Number(text);
  const [, year, month, day] = (DATE_PATTERN.exec(text) ?? []).map(Number);
  if (year === undefined || month === undefined || day === undefined) return 0;
  const exists = month >= 1 && month <= 12 && day >= 1 && day <= daysInMonth(year * 12 + month - 1);
  return exists ? month * 100 + day : 0;
}

/** A monthly limit uses only the day of the month. A yearly limit also needs the month, and gets 0 without it. */
export function normalizeStartDay(unit: Unit, day: StartDay): StartDay {
  if (unit === Unit.MONTH) return day % 100;
  return day > 100 ? day : 0;
}

/** Formats as `15`, or as `03-15` if the month is known. */
export function formatStartDay(day: StartDay): string {
  if (day < 100) return String(day);
  return [Math.floor(day / 100), day % 100].map((part) => String(part).padStart(2, '0')).join('-');
}
