/** Converts a `dated_values` cell to the syntax of dated-value.ts. Its parts are read as in their own columns. */
import { formatInstant } from '../../core/rules/civil-month.ts';
import { parseInstant } from '../records/billing-instant.ts';
import { DATED_EXAMPLES, parseTime, TIME_EXAMPLE } from '../records/dated-value.ts';
import type { BillingDateReader } from './billing-dates.ts';
import { readAmount, TableError } from './cell-values.ts';

/** What the cells of one table have in common. */
export interface ValueReaders {
  readonly separator: string;
  readonly dates: BillingDateReader;
  readonly readPlan: (cell: string) => string;
  readonly readLimitName: (cell: string) => string;
}

/** Names may contain semicolons, so an entry ends only after a time. */
const ENTRY =
  /\s*(?:no\s+plan|plan\s+([^=]+?)|([^=]+)=\s*(\+?)\s*([^=;]+?))(?=\s+(?:from|until)\s)(?:\s+from\s+([^;]+?))?(?:\s+until\s+([^;]+?))?\s*(?:;|$)/giy;
/** How a spreadsheet or a database writes a date in a column of times. */
const MIDNIGHT = /T(?:0?0:00(?::00(?:\.0+)?)?|12:00(?::00)? ?AM)$/i;

/** Throws a TableError if a part is unreadable. The server checks the rest, such as whether a plan exists. */
export function readDatedValues(cell: string, readers: ValueReaders): string {
  const entries = [...cell.matchAll(ENTRY)];
  const rest = cell.slice(entries.reduce((length, [entry]) => length + entry.length, 0)).trim();
  if (rest !== '') {
    const hasTime = /\s(?:from|until)\s/i.test(rest);
    throw new TableError(
      `invalid dated value '${rest}': ${hasTime ? `expected ${DATED_EXAMPLES}` : 'add from TIME or until TIME'}`,
    );
  }
  return entries.map((entry) => readEntry(entry, readers)).join('; ');
}

function readEntry(
  [, plan = '', name, sign, amount = '', from, until]: string[],
  readers: ValueReaders,
): string {
  const { separator, dates, readPlan, readLimitName } = readers;
  const span = Object.entries({ from, until })
    .map(([word, time]) => (time === undefined ? '' : ` ${word} ${readTime(time, dates)}`))
    .join('');
  if (name === undefined) {
    const known = plan && readPlan(plan);
    return (known === '' ? 'no plan' : `plan ${known}`) + span;
  }
  const requests = readAmount(amount, '', separator).toLowerCase();
  if (!/^(?:\d+|unlimited)$/.test(requests))
    throw new TableError(
      `invalid amount '${amount}' in dated_values: expected a whole number without a unit, or unlimited`,
    );
  return `${readLimitName(name.trim())}=${sign}${requests}${span}`;
}

function readTime(cell: string, dates: BillingDateReader): string {
  // ENTRY takes everything up to the next semicolon for the time.
  if (/\s(?:from|until)\s/i.test(cell))
    throw new TableError(
      `invalid time '${cell.replace(/\s+/g, ' ')}' in dated_values: separate values with semicolons, and put from before until`,
    );
  const text = dates.read(cell.replace(/\s+/g, ' '), 'the date').replace(MIDNIGHT, '');
  const time = parseTime(text) ?? parseInstant(text);
  if (time !== null) return formatInstant(time);
  throw new TableError(
    `invalid time '${cell}' in dated_values: expected a date, or a time with a zone such as ${TIME_EXAMPLE}`,
  );
}
