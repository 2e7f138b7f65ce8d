/** Converts a billing day with a time zone, such as a billing system's renewal time, to the limit's local date. */
import { createInvalidError } from '../../core/operation-error.ts';
import { formatInstant } from '../../core/rules/civil-month.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { parseStartDay } from '../../core/rules/start-day.ts';
import { TimeZone } from '../../core/rules/time-zone.ts';
import type { WallMs } from '../../core/time.ts';

const INSTANT =
  /^(\S{10})[T ](\d\d?):(\d\d)(?::([\d.]+))?\s?([AP]M)? ?(?:Z|UTC|GMT|(?:UTC|GMT)?([+-])(\d\d?):?(\d\d)?(?: UTC)?)$/i;
const TIME =
  /^\S{10}[T ](\d+):(\d+)(?::(\d+))?[\d.]*\s?([AP]M)?(?:[ A-Z]*[+-](\d\d(?=:|\d\d|$)))?/i;
const MINUTE_MS = 60_000;

/** Bounded, because there are only about 600 zone names. */
const ZONES = new Map<string, TimeZone>();

/**
 * Returns text that is not an instant unchanged. Throws an OperationError if the time is invalid or the local date is
 * uncertain.
 */
export function toLocalDate(text: string, rules: readonly Rule[]): string {
  if (hasInvalidTime(text))
    throw createInvalidError(
      `billing day '${text}' has an invalid time: correct it, or give only the date`,
    );
  const instant = parseInstant(text);
  if (instant === null) return text;
  const date = text.slice(0, 'YYYY-MM-DD'.length);
  const dates = rules.flatMap(({ startsOn }) =>
    startsOn === null
      ? []
      : formatInstant(getZone(startsOn.timeZone).toLocal(instant)).slice(0, date.length),
  );
  if (new Set(dates).size <= 1) return dates[0] ?? date;
  throw createInvalidError(
    `billing day '${text}' falls on different dates in the time zones of the limits: give only the date`,
  );
}

/** Parses an ISO date with a time and a zone, as billing systems and databases write them. Returns null for other text. */
export function parseInstant(text: string): WallMs | null {
  const [, date, hour, minute, second = '0', half, sign, offsetHours = 0, offsetMinutes = 0] =
    INSTANT.exec(text) ?? [];
  if (date === undefined || parseStartDay(date) === 0 || hasInvalidTime(text)) return null;
  const hours =
    half === undefined ? Number(hour) : (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0);
  const offset = (Number(offsetHours) * 60 + Number(offsetMinutes)) * (sign === '-' ? -1 : 1);
  // A leap second belongs to its minute.
  const seconds = Math.min(59, Number.parseInt(second, 10) || 0);
  return Date.parse(date) + (hours * 60 + Number(minute) - offset) * MINUTE_MS + seconds * 1000;
}

/** ISO 8601 allows `24:00` for the end of a day, and a leap second. */
function hasInvalidTime(text: string): boolean {
  const [, hour = 0, minute = 0, second = 0, half, offsetHours = 0] = TIME.exec(text) ?? [];
  const hourMax = half !== undefined ? 12 : Number(minute) + Number(second) === 0 ? 24 : 23;
  return (
    Number(hour) > hourMax || Number(minute) > 59 || Number(second) > 60 || Number(offsetHours) > 23
  );
}

function getZone(name: string): TimeZone {
  const zone = ZONES.get(name.toLowerCase()) ?? new TimeZone(name);
  ZONES.set(name.toLowerCase(), zone);
  return zone;
}
