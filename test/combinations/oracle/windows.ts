/** The bounds of fixed windows, as "Algorithms" in docs/reference/limits.md describes them. Times are Unix milliseconds. */
import type { Unit } from '../inputs.ts';

const DAY_MS = 86_400_000;
const WEEKDAYS = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday'];

export const UNIT_MS: Readonly<Record<Unit, number>> = {
  second: 1000,
  minute: 60_000,
  hour: 3_600_000,
  day: DAY_MS,
  week: 7 * DAY_MS,
  month: 30 * DAY_MS,
  year: 365 * DAY_MS,
};

export interface Calendar {
  readonly timezone: string;
  readonly weekStarts: string;
  /** The day on which a month begins. */
  readonly monthStarts: number;
}

export interface Window {
  readonly start: number;
  readonly end: number;
}

export function findEpochWindow(lengthMs: number, now: number): Window {
  const start = now - (now % lengthMs);
  return { start, end: start + lengthMs };
}

export function findCalendarWindow(unit: Unit, calendar: Calendar, now: number): Window {
  const { timezone } = calendar;
  const today = Math.floor((now + readUtcOffset(timezone, now)) / DAY_MS);
  let [first, next] = [today, today + 1];
  while (!beginsWindow(first, unit, calendar)) first -= 1;
  while (!beginsWindow(next, unit, calendar)) next += 1;
  return { start: findMidnight(first, timezone), end: findMidnight(next, timezone) };
}

/** `day` counts local days since 1 January 1970. */
function beginsWindow(day: number, unit: Unit, { weekStarts, monthStarts }: Calendar): boolean {
  const date = new Date(day * DAY_MS);
  if (unit === 'week') return WEEKDAYS[date.getUTCDay()] === weekStarts;
  if (unit === 'year') return date.getUTCMonth() === 0 && date.getUTCDate() === 1;
  if (unit !== 'month') return true;
  const isLastOfMonth = new Date((day + 1) * DAY_MS).getUTCDate() === 1;
  return date.getUTCDate() === monthStarts || (isLastOfMonth && date.getUTCDate() < monthStarts);
}

function findMidnight(day: number, timezone: string): number {
  const estimate = day * DAY_MS - readUtcOffset(timezone, day * DAY_MS);
  return day * DAY_MS - readUtcOffset(timezone, estimate);
}

/** By time zone and hour. Intl is slow, and the generated zones change their offset only on the hour. */
const utcOffsets = new Map<string, number>();

function readUtcOffset(timeZone: string, time: number): number {
  const hour = findEpochWindow(UNIT_MS.hour, time).start;
  const key = `${timeZone} ${hour}`;
  const offset =
    utcOffsets.get(key) ??
    Date.parse(`${new Date(hour).toLocaleString('sv', { timeZone }).replace(' ', 'T')}Z`) - hour;
  utcOffsets.set(key, offset);
  return offset;
}
