/**
 * Converts the rows of a table to customer updates, one row at a time. This folder uses no Node APIs, so a browser can
 * run it too. The server validates the updates against the limits, and finds duplicates.
 */
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import { escapeInvisible, truncate } from '../../core/visible-text.ts';
import { cleanCell, EncodingError, rejectRounded, TableError } from './cell-values.ts';
import { findLayout, isComment, type Layout, type TableOptions, type TableRow } from './layout.ts';
import { type RowChange, readChange } from './row-change.ts';

export interface CustomerRow {
  readonly row: number;
  readonly descriptor: string;
  readonly change: RowChange;
}

export interface RowError {
  readonly row: number;
  readonly error: TableError;
}

export interface ReadResult {
  readonly customers: CustomerRow[];
  readonly errors: RowError[];
}

const TOTAL = /^(?:(?:grand |sub-? ?)?totals?|sum|summe|gesamt(?:summe|ergebnis)?)(?::| \(.*\))?$/i;
const FORMULA_ERROR = /^#(?:N\/A|[A-Z/0]+[!?])$/;
const NOTE_TITLE = /^(?:|notes?|comments?|remarks?)$/i;
/** The most characters of a cell that a notice quotes. */
const QUOTED_LENGTH_MAX = 40;

export class TableReader {
  readonly #options: TableOptions;
  readonly #layout: Layout;
  /**
   * The columns that identify the customer: either the `descriptor` column, whose `key` is '', or one column per
   * descriptor key, outermost key first.
   */
  readonly #identityColumns: readonly { readonly index: number; readonly key: string }[];
  /** For each notice text, the number of rows that it applies to and a description of the first such row. */
  readonly #skipped = new Map<string, { count: number; readonly first: string }>();
  /** A total row is skipped only at the end of the table. Elsewhere it may be a customer. */
  #pendingTotal: { readonly row: number; readonly label: string } | null = null;

  /** `head` holds the first rows, which must also be passed to `read`. Throws a TableError if the columns are unclear. */
  constructor(head: readonly TableRow[], options: TableOptions) {
    this.#options = options;
    this.#layout = findLayout(head, options);
    this.#identityColumns = this.#layout.columns
      .flatMap(({ role, name: key = '' }, index) =>
        role === 'key' || role === 'descriptor' ? [{ index, key }] : [],
      )
      .sort((a, b) => options.keys.indexOf(a.key) - options.keys.indexOf(b.key));
  }

  /** Warnings about the columns, rows and cells that were skipped so far. */
  get notices(): string[] {
    const skipped = [...this.#skipped].map(([text, { count, first }]) =>
      count === 1 ? `${text} in ${first}` : `${text} in ${count} rows, first in ${first}`,
    );
    return [...this.#layout.notices, ...skipped];
  }

  read(rows: readonly TableRow[]): ReadResult {
    const result: ReadResult = { customers: [], errors: [] };
    for (const { row, cells } of rows) {
      if (row <= this.#layout.headerRow) continue;
      try {
        this.#readRow(row, cells.map(cleanCell), result);
      } catch (error) {
        if (!(error instanceof TableError)) throw error;
        result.errors.push({ row, error });
      }
    }
    return result;
  }

  #readRow(row: number, cells: readonly string[], result: ReadResult): void {
    const first = cells.find(Boolean);
    if (first === undefined) return;
    const { columns } = this.#layout;
    if (isComment(cells) && !FORMULA_ERROR.test(first)) return this.#skipComment(row, cells);
    const label = cells[this.#identityColumns[0]?.index ?? 0] || first;
    if (TOTAL.test(label)) {
      this.#pendingTotal ??= { row, label };
      return this.#noteSkipped('skipped a total', row, label);
    }
    if (this.#pendingTotal !== null) {
      const text = `'${this.#pendingTotal.label}' looks like a total, but more rows follow: remove the row, or use key=value if it is a customer`;
      result.errors.push({ row: this.#pendingTotal.row, error: new TableError(text) });
      this.#pendingTotal = null;
    }
    this.#checkCells(row, cells);
    const descriptor = this.#readDescriptor(cells);
    const valueColumns = columns.filter(
      ({ role }) => !['key', 'descriptor', 'ignored', 'unit'].includes(role),
    );
    const isEmpty = valueColumns.every((column) => !cells[columns.indexOf(column)]);
    const hasOnlyLimitColumn = valueColumns.length === 1 && valueColumns[0]?.role === 'limit';
    if (isEmpty && (hasOnlyLimitColumn || cells.length === 1))
      throw new TableError(`${descriptor} has no limit or plan: add one, or remove the row`);
    const change = readChange(columns, cells, this.#options.separator);
    result.customers.push({ row, descriptor, change });
  }

  /**
   * Skips a comment row. Throws if the row may be a customer whose first cell is like `#1001` or `#1 Plumbing`. Skipping
   * that row would make `--replace` remove the customer.
   */
  #skipComment(row: number, cells: readonly string[]): void {
    const [first = ''] = cells;
    const { columns } = this.#layout;
    const hasCustomer = this.#identityColumns.some(({ index }) => index > 0 && cells[index]);
    if (columns[0]?.role === 'ignored' && hasCustomer && cells.length === columns.length)
      throw new TableError(
        `'${first}' starts like a comment, but the row names a customer: remove the row, or move the customer column to the front`,
      );
    const key = this.#identityColumns.find(({ index }) => index === 0)?.key ?? '';
    const isLikeId = key !== '' && /^#\d/.test(first) && cells.length === columns.length;
    // `weir override import` has always skipped these rows.
    if (isLikeId && this.#options.isPositional !== true)
      throw new TableError(
        `'${first}' could be an ID or a comment: write ${key}=${first} to import the row, or put a space after # to skip it`,
      );
    this.#noteSkipped('skipped a comment', row, first);
  }

  #readDescriptor(cells: readonly string[]): string {
    const parts = this.#identityColumns.flatMap(({ index, key }) => {
      const cell = cells[index] ?? '';
      if (cell === '') return [];
      const prefix = cell.slice(0, Math.max(0, cell.indexOf('=')));
      // An ID may contain `=`, as base64 does, so a cell is read as `key=value` only if it starts with a known key.
      if (key === '' || this.#options.keys.includes(prefix)) return [this.#checkDescriptor(cell)];
      rejectRounded(cell);
      if (FORMULA_ERROR.test(cell)) throw new TableError(`the ${key} is the formula error ${cell}`);
      rejectInvisible(cell);
      return [formatDescriptor([{ key, value: cell }])];
    });
    if (parts.length > 0) return parts.join(',');
    throw new TableError('the row names no customer: add one, or remove the row');
  }

  #checkDescriptor(text: string): string {
    if (/\\(?![,#\s\ufffd\u200b\p{Cc}])/u.test(text.replaceAll('\\\\', '')))
      throw new TableError(`unescaped backslash in '${text}': double each backslash in a value`);
    rejectInvisible(text.replace(/\\./gs, ''));
    if (text.includes('=') || this.#options.keys.includes(text.split(',')[0] ?? '')) return text;
    throw new TableError(`invalid descriptor '${text}': expected key=value, such as customer=acme`);
  }

  /** Finds cells that are damaged or in the wrong column. */
  #checkCells(row: number, cells: readonly string[]): void {
    let untitled: string | undefined;
    for (const [index, cell] of cells.entries()) {
      if (cell === '') continue;
      const { role = 'ignored', title = '' } = this.#layout.columns[index] ?? {};
      if (role === 'ignored') {
        this.#checkIgnored(cell, index, title);
        if (title === '') untitled ??= cell;
      } else if (/(?<!\\)\ufffd/.test(cell)) {
        throw new EncodingError('the text is not valid UTF-8: save the file as CSV UTF-8');
      } else if (['limit', 'limits', 'number'].includes(role)) this.#checkSplitNumber(cells, index);
    }
    if (untitled !== undefined)
      this.#noteSkipped('ignored a cell without a column title', row, untitled);
  }

  /** Checks a cell in an ignored column. Throws if the user probably expects the cell to be imported. */
  #checkIgnored(cell: string, index: number, title: string): void {
    const { columns, hasTitles } = this.#layout;
    if (title !== '') {
      if (columns[1]?.isGuessed !== true || !/^\d[\d,.]*(?:\/[a-z]+)?$/.test(cell)) return;
      throw new TableError(
        `'${title}' may also be the limit: rename the column that holds the limit to 'limit'`,
      );
    }
    if (/^starts?_on\b|^(?:\w+=)?\d+\/(?:second|minute|hour|day|week|month|year)$/i.test(cell)) {
      throw new TableError(
        `'${cell}' is in a column without a title: add a header row, such as descriptor,limits,billing_day`,
      );
    }
    // A separator inside an unquoted cell shifts the following cells. The format of release 0.3.0 (`isPositional`) is
    // exempt, because it allows notes after the last column.
    if (hasTitles && index >= columns.length && this.#options.isPositional !== true)
      throw new TableError(
        `'${cell}' is beyond the last titled column: quote cells that contain the separator`,
      );
  }

  /** Rejects a number that an unquoted thousands separator has split into two cells. */
  #checkSplitNumber(cells: readonly string[], index: number): void {
    const [cell = '', next = ''] = cells.slice(index, index + 2);
    if (this.#options.separator !== ',') return;
    if (!/(?:^|=)[1-9]\d{0,2}$/.test(cell) || !/^\d{3}(?:\/|$| starts_on)/.test(next)) return;
    const { columns } = this.#layout;
    const { title = '', role = 'ignored' } = columns[index + 1] ?? {};
    const mayBeSeparateValue =
      role === 'ignored' ? /^[1-9]\d\d$/.test(next) : !next.startsWith('0');
    const isNextCellKey = role === 'key' && cells.length <= columns.length;
    if (
      isNextCellKey ||
      (mayBeSeparateValue && !NOTE_TITLE.test(title) && cells.length <= columns.length)
    )
      return;
    throw new TableError(
      `'${cell},${next}' was read as two cells: write numbers without commas, such as 100000`,
    );
  }

  #noteSkipped(text: string, row: number, cell: string): void {
    const first = `row ${row}: '${truncate(cell, QUOTED_LENGTH_MAX)}'`;
    const entry = this.#skipped.get(text) ?? { count: 0, first };
    entry.count += 1;
    this.#skipped.set(text, entry);
  }
}

/** An invisible character is almost always pasted by mistake, and the record would never match a request. */
function rejectInvisible(id: string): void {
  if (/[\p{Cc}\u200b]/u.test(id))
    throw new TableError(
      `'${escapeInvisible(id)}' contains a line break or an invisible character: remove it`,
    );
}
