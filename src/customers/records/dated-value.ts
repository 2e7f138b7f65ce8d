/**
 * A plan or limit that applies only during a span of time. One syntax serves storage, exports and display:
 * `plan pro until TIME`, `no plan from TIME`, `monthly=5000 from TIME until TIME` or `monthly=+500 until TIME`.
 */
import { createInvalidError, OperationError } from '../../core/operation-error.ts';
import { formatInstant } from '../../core/rules/civil-month.ts';
import { isPlanName } from '../../core/rules/customer-limit.ts';
import { UNLIMITED } from '../../core/rules/limit.ts';
import { parseStartDay } from '../../core/rules/start-day.ts';
import type { WallMs } from '../../core/time.ts';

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
export const DATED_EXAMPLES = `a list such as plan pro until ${TIME_EXAMPLE}; no plan from 2027-03-01; monthly=+500 until 2027-01-15`;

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

/** A plan that starts later and never ends, such as a downgrade. Any other dated plan is temporary, such as a trial. */
export function isScheduledPlan({ kind, until }: DatedValue): boolean {
  return kind === 'plan' && until === Infinity;
}

export const TEMPORARY_PLAN = 'dated plan temporary';
export const SCHEDULED_PLAN = 'dated plan scheduled';

/** Returns the record field that holds the value (see record-fields.ts). A record has one value per field. */
export function getDatedField(value: DatedValue): string {
  if (value.kind !== 'plan') return `dated limit ${value.name}`;
  return isScheduledPlan(value) ? SCHEDULED_PLAN : TEMPORARY_PLAN;
}

/** Like `requireDatedValues`, but returns null if the text is invalid. */
export function parseDatedValues(text: string): DatedValue[] | null {
  try {
    return requireDatedValues(text);
  } catch (error) {
    if (error instanceof OperationError) return null;
    throw error;
  }
}

/** Parses a list with semicolons. Throws an OperationError if the text is invalid, or sets a field twice. */
export function requireDatedValues(text: string): DatedValue[] {
  const entries = [...text.matchAll(LIST_ENTRY)];
  const rest = text.slice(entries.reduce((length, [entry]) => length + entry.length, 0));
  if (rest !== '') throw createEntryError(rest, `expected ${DATED_EXAMPLES}`);
  const values = new Map<string, DatedValue>();
  for (const entry of entries) {
    const value = parseEntry(entry);
    const other = values.get(getDatedField(value));
    if (other !== undefined)
      throw createEntryError(
        entry[0],
        `it conflicts with '${formatDatedValue(other)}'. Give at most one plan with an end, one without, and one value per limit`,
      );
    values.set(getDatedField(value), value);
  }
  return [...values.values()];
}

function parseEntry([entry = '', plan = '', name, sign, amount, start, end]: string[]): DatedValue {
  const span = parseSpan(entry, start, end);
  if (name === undefined) {
    if (plan === '' || isPlanName(plan)) return { kind: 'plan', plan, ...span };
    throw createEntryError(entry, `'${plan}' is not the name of a plan`);
  }
  const requests = amount === 'unlimited' ? UNLIMITED : Number(amount);
  if (requests > UNLIMITED)
    throw createEntryError(entry, 'the amount is too large: write unlimited');
  if (sign === '+' && (end === undefined || amount === 'unlimited'))
    throw createEntryError(entry, 'a top-up needs a number and an end, as in +500 until TIME');
  return { kind: sign === '+' ? 'top-up' : 'limit', name, requests, ...span };
}

function parseSpan(entry: string, start: string | undefined, end: string | undefined): Span {
  if ((start ?? end) === undefined) throw createEntryError(entry, 'add from TIME or until TIME');
  const [from = 0, until = Infinity] = [start, end].map((text) => {
    const time = text === undefined ? undefined : parseTime(text);
    if (time !== null) return time;
    throw createEntryError(
      entry,
      `'${text}' is not a date, or a time with a zone such as ${TIME_EXAMPLE}`,
    );
  });
  if (from >= until) throw createEntryError(entry, 'the end is not after the start');
  return { from, until };
}

function createEntryError(entry: string, cause: string): OperationError {
  return createInvalidError(`invalid dated value '${entry.replace(/; ?$/, '')}': ${cause}`);
}

/** Lists the temporary plan, the scheduled plan and then the limits by name, so that equal sets have equal texts. */
export function formatDatedValues(values: readonly DatedValue[], separator = '; '): string {
  const toKey = (value: DatedValue): string =>
    value.kind === 'plan' ? String(Number(isScheduledPlan(value))) : `2${value.name}`;
  return values
    .toSorted((a, b) => (toKey(a) < toKey(b) ? -1 : 1))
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
