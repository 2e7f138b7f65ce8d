/**
 * A plan or limit that applies only during a span of time. One syntax serves storage, exports and display:
 * `plan pro until TIME`, `no plan from TIME`, `monthly=5000 from TIME until TIME` or `monthly=+500 until TIME`.
 */
import { formatInstant } from '../core/rules/civil-month.ts';
import { isPlanName } from '../core/rules/customer-limit.ts';
import { UNLIMITED } from '../core/rules/limit.ts';
import { parseStartDay } from '../core/rules/start-day.ts';
import type { WallMs } from '../core/time.ts';

/** Both times are whole seconds, and at least one is set. */
export interface Span {
  /** Inclusive. 0 if the value applies at once. */
  readonly from: WallMs;
  /** Exclusive. Infinity if the value never ends. */
  readonly until: WallMs;
}

interface DatedPlan extends Span {
  readonly kind: 'plan';
  /** '' stands for the default limits. */
  readonly plan: string;
}

/** A `limit` replaces the customer's limit. A `top-up` adds to it, and always has an end. */
export interface DatedLimit extends Span {
  readonly kind: 'limit' | 'top-up';
  /** The name or path of a limit, never ''. */
  readonly name: string;
  readonly requests: number;
}

export type DatedValue = DatedPlan | DatedLimit;

const TIME = /^(\d{4}-\d\d-\d\d)(?:T\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d))?$/;
/** Later times have five-digit years, which TIME could not read back. */
export const TIME_END: WallMs = Date.UTC(10_000, 0);
/** Names may contain semicolons, so an entry ends only after a time. */
const LIST_ENTRY =
  /(?:no plan|plan ([^\s=]+)|([^=]+)=(\+?)(\d{1,16}|unlimited))(?: from ([^\s;]+))?(?: until ([^\s;]+))?(?:; ?|$)/gy;

export const TIME_EXAMPLE = '2027-02-01T00:00:00Z';

/** Parses RFC 3339, or a date as midnight UTC, and rounds down to a second. Returns null if the text is invalid. */
export function parseTime(text: string): WallMs | null {
  const [, date = ''] = TIME.exec(text) ?? [];
  const time = Math.floor(Date.parse(text) / 1000) * 1000;
  // Date.parse alone would accept February 30.
  return parseStartDay(date) > 0 && time > 0 && time < TIME_END ? time : null;
}

/** Like `parseTime`, without rounding, because the result is compared with the times of other changes. */
export function parseExportTime(text: string): WallMs | null {
  return parseTime(text) === null ? null : Date.parse(text);
}

export function isActive({ from, until }: Span, now: WallMs): boolean {
  return from <= now && now < until;
}

/** Returns the record field that holds the value (see record-fields.ts). A record has one value per field. */
export function getDatedField(value: DatedValue): string {
  return value.kind === 'plan' ? 'dated plan' : `dated limit ${value.name}`;
}

/** Parses a list with semicolons. Returns null if the text is invalid, or sets a field twice. */
export function parseDatedValues(text: string): DatedValue[] | null {
  const entries = [...text.matchAll(LIST_ENTRY)];
  if (entries.map(([entry]) => entry).join('') !== text) return null;
  const values = entries.flatMap((entry) => parseEntry(entry) ?? []);
  return new Set(values.map(getDatedField)).size === entries.length ? values : null;
}

function parseEntry([, plan = '', name, sign, amount, start, end]: string[]): DatedValue | null {
  const from = start === undefined ? 0 : parseTime(start);
  const until = end === undefined ? Infinity : parseTime(end);
  if (from === null || until === null || from >= until || (start ?? end) === undefined) return null;
  if (name === undefined)
    return plan === '' || isPlanName(plan) ? { kind: 'plan', plan, from, until } : null;
  const requests = amount === 'unlimited' ? UNLIMITED : Number(amount);
  if (requests > UNLIMITED || (sign === '+' && (end === undefined || amount === 'unlimited')))
    return null;
  return { kind: sign === '+' ? 'top-up' : 'limit', name, requests, from, until };
}

/** Lists the plan first, and then the limits by name, so that equal sets have equal texts. */
export function formatDatedValues(values: readonly DatedValue[], separator = '; '): string {
  return values
    .toSorted((a, b) => (a.kind === 'plan' || (b.kind !== 'plan' && a.name < b.name) ? -1 : 1))
    .map(formatDatedValue)
    .join(separator);
}

export function formatDatedValue(value: DatedValue): string {
  if (value.kind !== 'plan') return `${value.name}=${formatDatedAmount(value)}${formatSpan(value)}`;
  return (value.plan === '' ? 'no plan' : `plan ${value.plan}`) + formatSpan(value);
}

export function formatDatedAmount({ kind, requests }: DatedLimit): string {
  if (kind === 'top-up') return `+${requests}`;
  return requests === UNLIMITED ? 'unlimited' : String(requests);
}

/** Each part starts with a space. */
export function formatSpan({ from, until }: Span): string {
  const start = from === 0 ? '' : ` from ${formatInstant(from)}`;
  return until === Infinity ? start : `${start} until ${formatInstant(until)}`;
}
