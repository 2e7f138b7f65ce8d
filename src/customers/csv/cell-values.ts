/** Converts cells, as spreadsheets format them, to the notation of the admin API. Ambiguous cells are errors. */
import { unprotectCell } from './formula-guard.ts';

/** Tells the CLI and the console which of their options can help. */
export type TableErrorCode = 'cell' | 'columns' | 'date-order' | 'encoding' | 'plan';

/** A cell, a row or the table cannot be imported. The message gives the cause and the fix. */
export class TableError extends Error {
  readonly code: TableErrorCode;
  /** Set only if whoever catches the error cannot know the row. */
  readonly row: number | null;

  constructor(message: string, code: TableErrorCode = 'cell', row: number | null = null) {
    super(message);
    this.code = code;
    this.row = row;
  }
}

/** Reports what was skipped or inferred in the current row. `text` must not depend on the cell. */
export type Note = (text: string, cell: string) => void;

/**
 * Removes the markers that make a spreadsheet treat a cell as text: `="…"` and a leading apostrophe. Also trims
 * whitespace, unless a backslash escapes it. A database's NULL is an empty cell.
 */
export function cleanCell(cell: string): string {
  const trimmed = cell.trim();
  if (/^(?:NULL|null|\\N)$/.test(trimmed)) return '';
  const isSpaceEscaped = trimmed.endsWith('\\') && trimmed.replaceAll('\\\\', '').endsWith('\\');
  const text = isSpaceEscaped ? cell.trimStart().slice(0, trimmed.length + 1) : trimmed;
  return /^="[^"]*"$/.test(text) ? text.slice(2, -1) : unprotectCell(text);
}

/** Captures a number, including its thousands and decimal separators, and the text after it. */
const AMOUNT = /^(\d(?:[\d.,'’\s]*\d)?)(.*)$/s;
const SCIENTIFIC = /^(\d(?:[.,](\d+))?)E\+?(\d\d?)$/i;
const UNIT_ADJECTIVES = new Map([
  ['hourly', 'hour'],
  ['daily', 'day'],
  ['weekly', 'week'],
  ['monthly', 'month'],
  ['yearly', 'year'],
]);

/** Expands `1.00E+06`. In `1.23E+06`, every displayed digit is in use, so the number has probably lost digits. */
function expandExponent(text: string): string {
  const [, mantissa, fraction = '', exponent] = SCIENTIFIC.exec(text) ?? [];
  if (mantissa === undefined) return text;
  if (fraction.length < 2 || fraction.endsWith('0')) {
    const amount = Number(`${mantissa.replace(',', '.')}e${exponent}`);
    if (Number.isSafeInteger(amount)) return String(amount);
  }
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
  const [, digits, rest = ''] = AMOUNT.exec(expandExponent(text)) ?? [];
  if (digits === undefined) return text;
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

export function readBlocked(text: string): boolean {
  if (/^(?:true|t|yes|y|x|1|blocked)$/i.test(text)) return true;
  if (/^(?:false|f|no|n|0|)$/i.test(text)) return false;
  throw new TableError(`invalid value '${text}' for blocked: expected yes or no`);
}
