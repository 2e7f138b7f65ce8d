/** Computes window boundaries independently of the code under test. */
const DAY = 86_400;
const UNIT_SECONDS: Readonly<Record<string, number>> = {
  SECOND: 1,
  MINUTE: 60,
  HOUR: 3600,
  DAY,
  WEEK: 7 * DAY,
  MONTH: 30 * DAY,
  YEAR: 365 * DAY,
};
const DAYS = ['Sunday', 'Monday', 'Tuesday', 'Wednesday', 'Thursday', 'Friday', 'Saturday'];
const NAMED_MONTH =
  'January February March April May June July August September October November December';
const MONTHS = NAMED_MONTH.split(' ');

/** The alignment by unit: `calendar` for months, the first day of the week, or the first month of the year. */
export type WindowAlignment = Readonly<Record<string, string>>;

export interface Span {
  /** Seconds since the epoch. */
  readonly start: number;
  readonly end: number;
}

/** Returns the window that contains `now`. */
export function findWindow(unit: string, now: number, cuts: WindowAlignment = {}): Span {
  const cut = cuts[unit];
  const date = new Date(now * 1000);
  const [year, month] = [date.getUTCFullYear(), date.getUTCMonth()];
  const toSeconds = (...fields: [number, number, number]): number => Date.UTC(...fields) / 1000;
  if (cut === undefined) {
    const length = UNIT_SECONDS[unit] ?? 0;
    const start = Math.floor(now / length) * length;
    return { start, end: start + length };
  }
  if (unit === 'WEEK') {
    const passed = (date.getUTCDay() - DAYS.indexOf(cut) + 7) % 7;
    const start = toSeconds(year, month, date.getUTCDate() - passed);
    return { start, end: start + 7 * DAY };
  }
  if (unit === 'MONTH')
    return { start: toSeconds(year, month, 1), end: toSeconds(year, month + 1, 1) };
  const first = MONTHS.indexOf(cut);
  const begun = month < first ? year - 1 : year;
  return { start: toSeconds(begun, first, 1), end: toSeconds(begun + 1, first, 1) };
}

/** Whether `seconds` is a valid reset time for a request sent at `sentAt` and checked at `now`. */
export function isValidReset(
  seconds: number,
  unit: string,
  { sentAt, now, cuts }: { sentAt: number; now: number; cuts?: WindowAlignment | undefined },
): boolean {
  if (UNIT_SECONDS[unit] === undefined) return false;
  const [before, after] = [findWindow(unit, sentAt, cuts), findWindow(unit, now, cuts)];
  // The window ended in between, so either window is valid.
  if (before.start !== after.start) return seconds >= 1 && seconds <= after.end - before.start;
  const earliest = Math.max(1, Math.floor(after.end - now));
  return seconds >= earliest && seconds <= Math.ceil(before.end - sentAt + CLOCK_ERROR_SECONDS);
}

/** Describes a counter's TTL as the recordings do. */
export function describeTtl(
  seconds: number,
  unit: string,
  now: number,
  cuts: WindowAlignment = {},
): string {
  const isNear = (other: number): boolean => Math.abs(seconds - other) <= NEAR_SECONDS;
  const endsWithWindow = unit !== 'WEEK' && cuts[unit] !== undefined;
  if (endsWithWindow && isNear(findWindow(unit, now, cuts).end - now))
    return 'until the window ends';
  return isNear(UNIT_SECONDS[unit] ?? 0) ? 'one unit' : `${seconds} s`;
}

/** The over-limit cache converts between the wall clock and the monotonic clock, which it reads one after the other. */
const CLOCK_ERROR_SECONDS = 0.25;
/** Allows for the delay between creating and reading a counter. */
const NEAR_SECONDS = 30;
