/** Converts cells, as spreadsheets format them, to the notation of the admin API. Ambiguous cells are errors. */
import { unprotectCell } from './formula-guard.ts';

/** A cell or a row cannot be imported. The message gives the cause and the fix. */
export class TableError extends Error {}

/** A cell that the import needs has bytes that are invalid in the file's encoding. */
export class EncodingError extends TableError {}

/**
 * Removes the markers that make a spreadsheet treat a cell as text: `="…"` and a leading apostrophe. Also trims
 * whitespace, unless a backslash escapes it.
 */
export function cleanCell(cell: string): string {
  const trimmed = cell.trim();
  const isSpaceEscaped = trimmed.endsWith('\\') && trimmed.replaceAll('\\\\', '').endsWith('\\');
  const text = isSpaceEscaped ? cell.trimStart().slice(0, trimmed.length + 1) : trimmed;
  return /^="[^"]*"$/.test(text) ? text.slice(2, -1) : unprotectCell(text);
}

/** Captures a number, including its thousands and decimal separators, and the text after it. */
const AMOUNT = /^(\d(?:[\d.,'’\s]*\d)?)(.*)$/s;
const SCIENTIFIC = /^\d(?:[.,]\d+)?E\+\d\d+$/;
const UNIT_ADJECTIVES = new Map([
  ['hourly', 'hour'],
  ['daily', 'day'],
  ['weekly', 'week'],
  ['monthly', 'month'],
  ['yearly', 'year'],
]);

/** A spreadsheet writes long numbers as `1.23457E+11`, which has lost digits. */
export function rejectRounded(text: string): void {
  if (!SCIENTIFIC.test(text)) return;
  throw new TableError(
    `'${text}' may have been rounded by a spreadsheet: format the column as text, and enter the value again`,
  );
}

/**
 * Normalizes `5,000 per Hour` to `5000/hour`. `unit` is the row's unit cell, or ''. `separator` is the file's cell
 * separator, which indicates whether the decimal mark is a comma or a period. Text that does not start with a digit is
 * returned unchanged.
 */
export function readAmount(text: string, unit: string, separator: string): string {
  const [, digits, rest = ''] = AMOUNT.exec(text) ?? [];
  if (digits === undefined) return text;
  rejectRounded(text);
  const suffix = rest.trim();
  if (suffix !== '' && !/^(?:\/|per\s|at once$)/i.test(suffix)) return text;
  const [amountUnit, columnUnit] = [readUnit(suffix), readUnit(unit)];
  if (amountUnit !== '' && columnUnit !== '' && amountUnit !== columnUnit)
    throw new TableError(`'${text}' contradicts the unit '${unit}': remove one of them`);
  return readInteger(digits, separator) + (amountUnit || columnUnit);
}

/** Normalizes a unit such as `per Hour` or `hourly` to `/hour`. Returns '' for an empty text. */
function readUnit(text: string): string {
  const unit = text.toLowerCase().replace(/^(?:\/|per\s)\s*/, '');
  if (unit === '') return '';
  if (unit === 'at once') return ' at once';
  return `/${UNIT_ADJECTIVES.get(unit) ?? unit.replace(/^([a-z]{3,})s$/, '$1')}`;
}

function readInteger(text: string, separator: string): string {
  const integer = text.replace(/[.,]00?$/, '');
  if (/^\d+$/.test(integer)) return integer;
  const [, groupSeparator] = /^[1-9]\d{0,2}(\D)(?:\d{2,3}\1)*\d{3}$/.exec(integer) ?? [];
  if (groupSeparator === undefined)
    throw new TableError(`invalid limit '${text}': expected a whole number`);
  const digits = integer.replaceAll(groupSeparator, '');
  // In locales whose decimal mark is a comma, spreadsheets separate cells with semicolons.
  const decimalMark = separator === ';' ? ',' : '.';
  if (groupSeparator !== decimalMark || text.split(/\D/).length > 2) return digits;
  throw new TableError(`'${text}' is ambiguous: write ${digits} without a thousands separator`);
}

const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const MONTH_MAX = 12;

/** Normalizes a day or date to `15` or `2026-03-15`. Other text is returned unchanged, and the server rejects it. */
export function readBillingDay(text: string): string {
  const [, day] = /^(\d\d?)(?:\.|[.,]0+|st|nd|rd|th)?$/.exec(text) ?? [];
  if (day !== undefined) return day;
  const date = text.replace(/[T ]\d\d?:.*/, '');
  const [a = '', b = '', c = '', extra] = date.split(/[-./, ]+/);
  if (extra !== undefined || !/^\d+$/.test(c)) return text;
  if (/^\d{4}$/.test(a)) return formatDate(a, b, c);
  if (findMonth(a) > 0) return formatDate(c, String(findMonth(a)), b);
  if (findMonth(b) > 0) return formatDate(c, String(findMonth(b)), a);
  if (date.includes('.') || Number(a) > MONTH_MAX) return formatDate(c, b, a);
  if (Number(b) > MONTH_MAX || Number(a) === Number(b)) return formatDate(c, a, b);
  throw new TableError(
    `billing day '${text}' is ambiguous: format the column as YYYY-MM-DD, or give only the day of the month`,
  );
}

/** Returns 1 for January, and 0 if the text is not an English month. */
function findMonth(text: string): number {
  return MONTHS.indexOf(text.slice(0, 3).toLowerCase()) + 1;
}

function formatDate(year: string, month: string, day: string): string {
  return `${year.padStart(4, '20')}-${month.padStart(2, '0')}-${day.padStart(2, '0')}`;
}

export function readBlocked(text: string): boolean {
  if (/^(?:true|yes|y|x|1|blocked)$/i.test(text)) return true;
  if (/^(?:false|no|n|0|)$/i.test(text)) return false;
  throw new TableError(`invalid value '${text}' for blocked: expected yes or no`);
}
