/** Converts the value cells of a row to a customer update. An empty cell removes its field from the record. */

import { OperationError } from '../../core/operation-error.ts';
import { type CustomerChange, parseLimitCell } from '../records/customer-change.ts';
import { expandUnlimited, isJsonRecord } from '../records/customer-record.ts';
import { readAmount, readBlocked, TableError } from './cell-values.ts';
import { readDatedValues, type ValueReaders } from './dated-cell.ts';
import type { Column } from './layout.ts';

type Limit = NonNullable<CustomerChange['limits']>[number];

/** The API's `CustomerChange`, limited to the fields that a row can set. */
export interface RowChange {
  plan?: string;
  limits: Limit[];
  clearLimits?: boolean;
  billingDay?: string;
  blocked?: boolean;
  datedValues?: string;
}

export interface CellReaders extends ValueReaders {
  /** Whether a plan or a mapping has the name `unlimited`. In a `limit` cell, the word then means that plan. */
  readonly isUnlimitedPlan: boolean;
}

/** One entry of a `limits` cell. Names may contain semicolons, so an entry ends only after an amount. */
const LIST_ENTRY = /\s*(?:((?:\d|unlimited\b)[^=;]*)|([^=]+)=([^=;]+))(?:;|$)/gy;

/** `cells` must have passed through `cleanCell`. Throws a TableError if a cell is invalid. */
export function readChange(
  columns: readonly Column[],
  cells: readonly string[],
  readers: CellReaders,
): RowChange {
  const { separator, dates, readPlan } = readers;
  const change: RowChange = { limits: [] };
  const unit = cells[columns.findIndex(({ role }) => role === 'unit')] ?? '';
  const toLimit = (name: string, text: string): Limit => ({
    name,
    amount: readAmount(text, unit, separator),
  });
  let limitCell: string | null = null;
  for (const [index, { role, name = '' }] of columns.entries()) {
    const cell = cells[index] ?? '';
    if (role === 'plan') change.plan = cell;
    else if (role === 'billing_day') change.billingDay = dates.read(cell);
    else if (role === 'blocked') change.blocked = readBlocked(cell);
    else if (role === 'dated_values') change.datedValues = readDatedValues(cell, readers);
    else if (role === 'number') change.limits.push(toLimit(name, cell));
    else if (role === 'limit') limitCell = cell;
    else if (role === 'limits') {
      change.clearLimits = true;
      change.limits.push(...splitLimits(cell).map((entry) => toLimit(...entry)));
    }
  }
  if (limitCell === '') change.limits.push({ name: '', amount: '' });
  else if (limitCell !== null) merge(change, readLimitCell(limitCell, unit, readers));
  if (change.plan !== undefined) change.plan = readPlan(change.plan);
  return change;
}

function splitLimits(cell: string): [name: string, amount: string][] {
  const entries = [...cell.matchAll(LIST_ENTRY)];
  if (entries.reduce((length, [text]) => length + text.length, 0) < cell.length)
    throw new TableError(
      `invalid limits '${cell}': expected a list such as burst=80; monthly=5000`,
    );
  return entries.map(([, unnamedAmount, name = '', amount = '']) => [
    name.trim(),
    (unnamedAmount ?? amount).trim(),
  ]);
}

/** A `limit` cell can also hold a plan and a billing day, as in `pro starts_on 15`. */
function readLimitCell(
  cell: string,
  unit: string,
  { separator, dates, isUnlimitedPlan }: CellReaders,
): CustomerChange {
  try {
    if (isJsonRecord(cell)) return parseLimitCell(cell);
    const [first = '', day] = cell.split(/(?:^| )starts_on:? +/);
    const nameEnd = first.indexOf('=') + 1;
    const value = first.slice(nameEnd).trim();
    const isPlan = isUnlimitedPlan && /^unlimited$/i.test(first.trim());
    const amount =
      first.slice(0, nameEnd) +
      readAmount(isPlan ? value : expandUnlimited(value), unit, separator);
    if (day === undefined) return parseLimitCell(amount.trim() || cell);
    // The change keeps the day's time zone, which the syntax has no room for.
    const billingDay = dates.read(day);
    const text = `${amount} starts_on ${billingDay.replace(/T.*/, '')}`;
    return { ...parseLimitCell(text.trim()), billingDay };
  } catch (error) {
    throw error instanceof OperationError ? new TableError(error.message) : error;
  }
}

function merge(change: RowChange, other: CustomerChange): void {
  for (const field of ['plan', 'billingDay', 'datedValues'] as const) {
    const [existing, value] = [change[field], other[field]];
    if (value === undefined) continue;
    if (existing && existing !== value)
      throw new TableError(`the row has both '${existing}' and '${value}': remove one of them`);
    change[field] = value;
  }
  change.limits.push(...(other.limits ?? []));
  if (other.clearLimits === true) change.clearLimits = true;
  if (other.blocked !== undefined) change.blocked ??= other.blocked;
}
