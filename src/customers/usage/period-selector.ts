/** Selects the periods of a listing. Each customer can have a different window, so the selection is made per window. */
import { createInvalidError } from '../../core/operation-error.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { normalizeStartDay } from '../../core/rules/start-day.ts';
import { TimeZone } from '../../core/rules/time-zone.ts';
import { Unit } from '../../core/rules/unit.ts';
import { EPOCH_ALIGNED, EPOCH_CALENDAR, type LimitWindow } from '../../core/rules/window.ts';
import type { WallMs } from '../../core/time.ts';
import { type ParsedWindow, parseWindowId } from './usage-keys.ts';

/** The maximum of `keep_periods`. No older period can exist. */
const PERIODS_AGO_MAX = 100;
const DAY_MS = 86_400_000;

export interface PeriodQuery {
  readonly periodsAgo: number;
  /** Such as `2026-11`, or '' to select by `periodsAgo`. */
  readonly month: string;
}

export interface TimeRange {
  readonly start: WallMs;
  readonly end: WallMs;
}

export class PeriodSelector {
  readonly #query: PeriodQuery;
  /** When the listing began. All of its pages count periods from this time. */
  readonly #now: WallMs;

  /** Throws an OperationError if the query is invalid. */
  constructor(query: PeriodQuery, now: WallMs) {
    const { month, periodsAgo } = query;
    if (month !== '' && !/^\d{4}-(?:0[1-9]|1[0-2])$/.test(month))
      throw createInvalidError(`month: expected a month such as 2026-11, not '${month}'`);
    if (month !== '' && periodsAgo > 0)
      throw createInvalidError('month: cannot be combined with periodsAgo');
    this.#query = query;
    this.#now = now;
  }

  /** A period belongs to the month in which it starts, in its own time zone. */
  includes({ window, timeZone }: ParsedWindow, start: WallMs): boolean {
    const { month, periodsAgo } = this.#query;
    if (month !== '') return formatMonth(start, timeZone) === month;
    return periodsAgo <= PERIODS_AGO_MAX && start === stepBack(window, this.#now, periodsAgo);
  }

  /** Returns the time that the selected periods of a window cover, or null if the window is unknown. */
  findRange(windowId: string): TimeRange | null {
    const parsed = parseWindowId(windowId);
    if (parsed === null) return null;
    const { window, timeZone } = parsed;
    const { month, periodsAgo } = this.#query;
    if (month === '') {
      const start = stepBack(window, this.#now, Math.min(periodsAgo, PERIODS_AGO_MAX));
      return { start, end: window.findEnd(start) };
    }
    const months = EPOCH_CALENDAR.getLocalWindow(Unit.MONTH, { ...EPOCH_ALIGNED, timeZone }, 1);
    const middle = Date.parse(`${month}-15`);
    const whole = { start: months.findStart(middle), end: months.findEnd(middle) };
    const start = window.findEnd(whole.start - 1);
    // If no year of this window starts in the month, that of a customer with another billing day may.
    return start < whole.end ? { start, end: window.findEnd(whole.end - 1) } : whole;
  }

  /** Returns a time that is not after the start of any selected period of the rule. */
  findEarliestStart({ limit, startsOn }: Rule): WallMs {
    const { month, periodsAgo } = this.#query;
    // Callers compare the result with times for which 0 means never.
    if (month !== '') return Math.max(0, Date.parse(month) - DAY_MS);
    const steps = Math.min(periodsAgo, PERIODS_AGO_MAX);
    if (startsOn === null) return stepBack(limit.window, this.#now, steps);
    // Some customer's current period may be about to end.
    return this.#now - (steps + 1) * (limit.window.unit === Unit.MONTH ? 31 : 366) * DAY_MS;
  }

  /** Whether the selected month has not ended in the rule's time zone, so that it may still get more rows. */
  isMonthOpen(rule: Rule): boolean {
    const { month } = this.#query;
    return month !== '' && month >= formatMonth(this.#now, findTimeZone(rule));
  }

  /** Whether a period of the selected month is older than the rule keeps. */
  hasExpiredPeriods(rule: Rule): boolean {
    const { limit, startsOn, options } = rule;
    const { month } = this.#query;
    if (month === '') return false;
    // The period that starts on the 1st of the month expires first.
    const day = normalizeStartDay(limit.window.unit, Number(month.slice(-2)) * 100 + 1);
    const window = startsOn?.getWindow(day) ?? limit.window;
    const lastExpired = stepBack(window, this.#now, (options.keptPeriods ?? 0) + 1);
    return formatMonth(lastExpired, findTimeZone(rule)) >= month;
  }

  /** Returns the earliest time at which a listed counter of the rule can expire. */
  findExpiry({ limit: { window }, startsOn, options }: Rule): WallMs {
    const { periodsAgo } = this.#query;
    // With `starts_on`, some customer's period can end at every midnight.
    const zone = /\[.*/.exec(window.id)?.[0] ?? '';
    const first = startsOn === null ? window : (parseWindowId(`d${zone}`)?.window ?? window);
    const periodsLeft = periodsAgo === 0 ? 0 : Math.max(0, (options.keptPeriods ?? 0) - periodsAgo);
    return first.findEnd(this.#now) + periodsLeft * window.lengthMs;
  }
}

function stepBack(window: LimitWindow, now: WallMs, periods: number): WallMs {
  let start = window.findStart(now);
  for (let step = 0; step < periods; step += 1) start = window.findStart(start - 1);
  return start;
}

function findTimeZone({ limit, startsOn }: Rule): string {
  return startsOn?.timeZone ?? parseWindowId(limit.window.id)?.timeZone ?? 'UTC';
}

function formatMonth(time: WallMs, timeZone: string): string {
  return new Date(new TimeZone(timeZone).toLocal(time)).toISOString().slice(0, 7);
}
