/** Reads the billing days and other dates of one table. A date such as 3/1/2026 follows the order that the other cells show. */
import { formatInstant } from '../../core/rules/civil-month.ts';
import { parseStartDay } from '../../core/rules/start-day.ts';
import { type Note, TableError } from './cell-values.ts';

export const DATE_ORDERS = ['dmy', 'mdy', 'ymd'] as const;
export type DateOrder = (typeof DATE_ORDERS)[number];

export const DATE_ORDER_NAMES = {
  dmy: 'day/month/year',
  mdy: 'month/day/year',
  ymd: 'year/month/day',
};
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];

export class BillingDateReader {
  readonly #declared: DateOrder | undefined;
  readonly #note: Note;
  /** The orders that fit every date so far. Empty if the dates contradict each other. */
  #orders: readonly DateOrder[] = DATE_ORDERS;
  /** The first date that was read in an inferred order. */
  #inferred: string | null = null;

  constructor(declared: DateOrder | undefined, note: Note) {
    this.#declared = declared;
    this.#note = note;
  }

  /** True once further cells cannot make an ambiguous date readable. */
  get isSettled(): boolean {
    return this.#orders.length <= 1;
  }

  /**
   * Normalizes to `15`, `2026-03-15`, or that date with a time. The server converts a time with a zone to the limit's
   * local date. Other text is returned unchanged, and the server rejects it. `subject` names the text in errors.
   */
  read(text: string, subject = 'billing day'): string {
    const [, day] = /^(\d\d?)(?:\.|[.,]0+|st|nd|rd|th)?$/.exec(text) ?? [];
    if (day !== undefined) return day;
    // A Unix timestamp in seconds or milliseconds, between the years 2001 and 2096.
    if (/^[1-3]\d{9}(?:\d{3}|\.\d+)?$/.test(text))
      return formatInstant(Number(text.slice(0, 10)) * 1000);
    const [, dateText = text, time] = /^(.*?),?[T ](\d\d?:.*)/.exec(text) ?? [];
    const date = this.#readDate(dateText, subject);
    if (date === null) return text;
    if (/ (?!UTC|GMT)[A-Z]{3,4}$/.test(text)) this.#note('ignored a time zone abbreviation', text);
    return time === undefined ? date : `${date}T${time}`;
  }

  #readDate(text: string, subject: string): string | null {
    const [a = '', b = '', c = '', extra] = text.split(/[-./, ]+/);
    if (extra !== undefined || !/^\d+$/.test(c)) return null;
    if (/^\d{4}$/.test(a)) return formatDate(a, b, c);
    if (findMonth(a) > 0) return formatDate(c, String(findMonth(a)), b);
    const month = findMonth(b) > 0 ? String(findMonth(b)) : b;
    const dates = {
      dmy: formatDate(c, month, a),
      mdy: month === b ? formatDate(c, a, b) : '',
      ymd: formatDate(a, month, c),
    };
    const valid = DATE_ORDERS.filter((order) => parseStartDay(dates[order]) > 0);
    const declared = this.#declared;
    if (declared !== undefined && valid.includes(declared)) return dates[declared];
    if (month !== b) return dates.dmy;
    if (declared !== undefined)
      throw new TableError(
        `${subject} '${text}' is not a date in the order ${DATE_ORDER_NAMES[declared]}`,
      );
    const usual = valid.filter((order) => listUsualOrders(text).includes(order));
    return valid.length === 0 ? null : this.#infer(text, usual, dates, subject);
  }

  #infer(
    text: string,
    usual: readonly DateOrder[],
    dates: Record<DateOrder, string>,
    subject: string,
  ): string {
    const countDates = (orders: readonly DateOrder[]): number =>
      new Set(orders.map((order) => dates[order])).size;
    if (usual.length > 0) this.#orders = this.#orders.filter((order) => usual.includes(order));
    const isEvident = countDates(usual) === 1;
    const orders = isEvident ? usual : this.#orders.filter((order) => usual.includes(order));
    if (this.#orders.length === 0 && this.#inferred !== null)
      throw new TableError(
        `the order of day and month in '${text}' contradicts other dates, so '${this.#inferred}' is ambiguous: format the column as YYYY-MM-DD`,
      );
    const [order] = orders;
    if (order === undefined || countDates(orders) > 1)
      throw new TableError(
        `${subject} '${text}' is ambiguous: give the date order, or format the column as YYYY-MM-DD`,
        'date-order',
      );
    if (!isEvident) this.#inferred ??= text;
    if (!isEvident || !/\d{4}$/.test(text))
      this.#note(`read a date as ${DATE_ORDER_NAMES[order]}`, text);
    return dates[order];
  }
}

/** Dates with periods start with the day. Only dates with hyphens commonly start with a two-digit year. */
function listUsualOrders(text: string): readonly DateOrder[] {
  if (text.includes('.')) return ['dmy'];
  return text.includes('-') ? DATE_ORDERS : ['dmy', 'mdy'];
}

/** Returns 1 for January, and 0 if the text is not an English month. */
function findMonth(text: string): number {
  return MONTHS.indexOf(text.slice(0, 3).toLowerCase()) + 1;
}

function formatDate(year: string, month: string, day: string): string {
  return `${year.length === 2 ? '20' : ''}${year}-${month.padStart(2, '0')}-${day.padStart(2, '0')}`;
}
