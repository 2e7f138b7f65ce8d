/** Reads the cells that identify a customer. A damaged ID must not become a record that no request matches. */
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import { type Note, TableError } from './cell-values.ts';

export const FORMULA_ERROR = /^#(?:N\/A|[A-Z/0]+[!?])$/;

/** Cells that are rarely real IDs. The user can still import one as `key=value`. */
const SUSPECT_IDS: readonly (readonly [pattern: RegExp, cause: string])[] = [
  [/^\d(?:[.,]\d+)?E\+\d\d+$/i, 'may have been rounded by a spreadsheet'],
  // The lookahead exempts IPv4 addresses.
  [
    /^\d+[.,]0+$|^(?!(?:\d+\.){3}\d+$)[1-9]\d{0,2}([.,'’\s])\d{3}(?:\1\d{3})*(?:[.,]0+)?$/,
    'looks like an ID that was formatted as a number',
  ],
  [/^['"‘“]/, 'starts with a quote'],
  [
    /^(?:Average|AVERAGE|Avg|Mean|Median|Count|COUNT|Minimum|Maximum):?$/,
    'looks like a summary row',
  ],
];

/** Converts the cell of a key column to `key=value`. */
export function readId(key: string, cell: string, note: Note): string {
  if (FORMULA_ERROR.test(cell)) throw new TableError(`the ${key} is the formula error ${cell}`);
  rejectInvisible(cell);
  // A spreadsheet needs this apostrophe to keep the leading zeros of a number.
  const value = /^'\d+$/.test(cell) ? cell.slice(1) : cell;
  if (value !== cell) note('removed the apostrophe before an ID', cell);
  const entry = formatDescriptor([{ key, value }]);
  const [, cause] = SUSPECT_IDS.find(([pattern]) => pattern.test(value)) ?? [];
  if (cause === undefined) return entry;
  throw new TableError(
    `'${cell}' ${cause}: correct the cell, or write '${entry}' if requests send this ID`,
  );
}

/** Checks a cell in the `key=value` notation. `keys` are the domain's descriptor keys. */
export function readDescriptor(text: string, keys: readonly string[]): string {
  if (/\\(?![,#\s\ufffd\u200b\p{Cc}])/u.test(text.replaceAll('\\\\', '')))
    throw new TableError(`unescaped backslash in '${text}': double each backslash in a value`);
  rejectInvisible(text.replace(/\\./gs, ''));
  if (text.includes('=') || keys.includes(text.split(',')[0] ?? '')) return text;
  throw new TableError(`invalid descriptor '${text}': expected key=value, such as customer=acme`);
}

/** An invisible character is almost always pasted by mistake. A tab is allowed, because a header value can contain one. */
function rejectInvisible(id: string): void {
  if (/(?!\t)[\p{Cc}\u200b]/u.test(id))
    throw new TableError(
      `'${escapeInvisible(id)}' contains a line break or an invisible character: remove it`,
    );
}
