/** Resolves the `from` and `until` of a change, each of which is a time or `period-end`. */
import { createInvalidError } from '../../core/operation-error.ts';
import { formatInstant } from '../../core/rules/civil-month.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import { type CustomerChange, LIMITS_SHOWN_MAX, resolveBillingDay } from './customer-change.ts';
import { parseTime, type Span, TIME_END, TIME_EXAMPLE } from './dated-value.ts';

/** A shorter window is a burst limit, not a period that is sold. A local day can have 23 hours. */
const PERIOD_MS_MIN: DurationMs = 23 * 3_600_000;

interface Periods {
  /** The limits that the change can affect. */
  readonly rules: readonly Rule[];
  readonly billingDay: string;
}

/** `at` is the time of the change. Throws an OperationError if a time is invalid, ambiguous or earlier. */
export function resolveSpan(
  change: CustomerChange,
  periods: Periods,
  at: WallMs,
  isConsole = false,
): Span {
  const resolve = (text: string, start: WallMs): WallMs => {
    const time =
      text === 'period-end' ? selectPeriodEnd(periods, start, isConsole) : parseTime(text);
    if (time !== null && time >= TIME_END)
      throw createInvalidError(
        `period-end is after the year 9999: give an earlier time for ${isConsole ? 'From' : '--from'}`,
      );
    if (time !== null) return time;
    throw createInvalidError(
      `invalid time '${text}': expected period-end, a date, or a time with a zone such as ${TIME_EXAMPLE}`,
    );
  };
  const from = change.from === undefined ? 0 : resolve(change.from, at);
  const until = change.until === undefined ? Infinity : resolve(change.until, from || at);
  if (from > 0 && from + 1000 <= at)
    throw createInvalidError(
      `the start ${formatInstant(from)} is in the past: give a later time, or ${isConsole ? 'leave From empty' : 'omit --from'} to start now`,
    );
  if (until > Math.max(from, at)) return { from, until };
  throw createInvalidError(
    until > at
      ? `the end ${formatInstant(until)} is not after the start: give a later time for ${isConsole ? 'Until' : '--until'}`
      : `the end ${formatInstant(until)} is in the past: give a later time, or ${isConsole ? 'choose Remove' : 'use --cancel'} to end a dated value now`,
  );
}

/** Returns null if the limit has no fixed windows, or if only requests know the customer's billing day. */
export function findPeriodEnd(rule: Rule, billingDay: string, at: WallMs): WallMs | null {
  const { startsOn, limit } = rule;
  const day = resolveBillingDay({ billingDay }, rule);
  if (startsOn !== null && day > 0) return startsOn.getWindow(day).findEnd(at);
  return limit.window.isMetered || startsOn?.key ? null : limit.window.findEnd(at);
}

export function hasSoldPeriod({ limit: { window } }: Rule): boolean {
  return !window.isMetered && window.lengthMs >= PERIOD_MS_MIN;
}

/** Prefers billing periods (`starts_on`), and then windows of a day or more. */
function selectPeriodEnd({ rules, billingDay }: Periods, at: WallMs, isConsole: boolean): WallMs {
  const fixed = rules.filter(({ limit }) => !limit.window.isMetered);
  const candidates = [
    fixed.filter(({ startsOn }) => startsOn !== null),
    fixed.filter(hasSoldPeriod),
  ];
  const names = new Map<WallMs, string>();
  for (const rule of candidates.find(({ length }) => length > 0) ?? fixed) {
    const [end, name] = [findPeriodEnd(rule, billingDay, at), formatLimitName(rule)];
    if (end === null)
      throw createInvalidError(
        `period-end is unknown, because requests supply the billing day of ${name}: give a time, or set ${isConsole ? 'Billing day under Change plan' : '--billing-day'} first`,
      );
    names.set(end, name);
  }
  const [end] = names.keys();
  if (end === undefined)
    throw createInvalidError(
      `period-end needs a fixed-window limit: give a time such as ${TIME_EXAMPLE}`,
    );
  if (names.size === 1) return end;
  const choices = [...names].slice(0, LIMITS_SHOWN_MAX);
  throw createInvalidError(
    `period-end could mean several periods: give ${choices.map(([time, name]) => `${formatInstant(time)} (${name})`).join(' or ')} instead`,
  );
}
