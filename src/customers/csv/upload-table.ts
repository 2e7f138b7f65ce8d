/** Sends a table's rows to an open import, for the CLI and the console. */
import { formatCount } from '../../core/format-count.ts';
import { TableError, type TableErrorCode } from './cell-values.ts';
import type { TableOptions } from './layout.ts';
import { type CustomerRow, type ReadResult, TableReader } from './table-reader.ts';
import { BATCH_ROWS, type TableSource } from './table-source.ts';

/** Caps the customer limits in one request. Each adds three JSON values, and the API caps the values per request. */
const REQUEST_LIMITS_MAX = 600;
/** The upload stops after this many causes of errors, or this many invalid rows. */
const CAUSES_MAX = 20;
const INVALID_ROWS_MAX = 10_000;
const ROWS_NAMED_MAX = 30;
/** This many unknown plans get a message each, because each needs its own mapping. */
const PLANS_NAMED_MAX = 5;

interface RowMessage {
  readonly row: number;
  readonly text: string;
}

export interface Destination {
  /** Calls AddImportRows. */
  readonly send: (rows: CustomerRow[]) => Promise<Record<'errors' | 'warnings', RowMessage[]>>;
  readonly report: (rows: number) => void;
}

export interface Problem {
  /** The first row with this cause, or null if the problem concerns the whole table. */
  readonly row: number | null;
  readonly text: string;
  readonly code: TableErrorCode;
}

export interface Upload {
  readonly rows: number;
  /** One for each cause. An upload with errors cannot be committed. */
  readonly errors: readonly Problem[];
  /** What was skipped or inferred, and the server's warnings. */
  readonly notices: readonly string[];
  /** The fields of CommitImportRequest that follow from the table. */
  readonly commitFields: { rowCount: number; replaceKeys?: string[]; keepBlocked?: boolean };
}

export async function uploadTable(
  { separator, batches }: TableSource,
  options: Omit<TableOptions, 'separator'>,
  { send, report }: Destination,
): Promise<Upload> {
  const [errors, warnings] = [new Causes(), new Causes()];
  const namedPlans = new Set<string>();
  const tableErrors: Problem[] = [];
  let reader: TableReader | undefined;
  let rows = 0;
  const upload = async (result: ReadResult): Promise<void> => {
    for (const { row, error } of result.errors) errors.add(row, error.message, error.code);
    for (const part of splitByLimits(result.customers)) {
      const response = await send(part);
      for (const { row, text } of response.warnings) warnings.add(row, text, 'cell');
      for (const { row, text } of response.errors) {
        const plan = part.find((customer) => customer.row === row)?.change.plan ?? '';
        if (plan === '' || options.plans?.includes(plan) === true) errors.add(row, text, 'cell');
        else {
          if (namedPlans.size < PLANS_NAMED_MAX) namedPlans.add(plan);
          errors.add(row, text, 'plan', namedPlans.has(plan) ? plan : '');
        }
      }
    }
    rows += result.customers.length;
    report(rows);
  };
  try {
    for await (const batch of batches) {
      reader ??= new TableReader(batch, { ...options, separator });
      await upload(reader.read(batch));
      if (errors.isFull) throw new TableError('stopped reading, because there are too many errors');
    }
    if (reader !== undefined) await upload(reader.finish());
    // A failed export can leave a file without rows, which would remove every customer.
    if (rows === 0 && errors.rows === 0)
      throw new TableError(
        (options.filters ?? []).length === 0
          ? 'the file contains no customers'
          : 'no row matches the filter: compare its value with the cells of the column',
      );
  } catch (error) {
    if (!(error instanceof TableError)) throw error;
    tableErrors.push({ row: error.row, text: error.message, code: error.code });
  }
  const notices = [
    ...(reader?.notices ?? []),
    ...warnings.list().map(({ row, text }) => `row ${row}: ${text}`),
  ];
  const scope = options.isReplace === true ? reader?.scope : undefined;
  const commitFields = {
    rowCount: rows,
    ...(scope && { replaceKeys: [...scope.keys], keepBlocked: scope.keepsBlocks }),
  };
  return { rows, errors: [...errors.list(), ...tableErrors], notices, commitFields };
}

/** Groups the messages that differ only in their values, so that one cause gives one message. */
class Causes {
  rows = 0;
  readonly #groups = new Map<string, Problem & { count: number; readonly others: number[] }>();

  get isFull(): boolean {
    return this.#groups.size >= CAUSES_MAX || this.rows >= INVALID_ROWS_MAX;
  }

  /** Messages with different `variant`s stay apart. */
  add(row: number, text: string, code: TableErrorCode, variant = ''): void {
    this.rows += 1;
    const key = variant + text.replace(/'.*'|\d+/gs, '');
    const group = this.#groups.get(key);
    if (group !== undefined) {
      if (++group.count <= ROWS_NAMED_MAX) group.others.push(row);
    } else if (this.#groups.size < CAUSES_MAX) {
      this.#groups.set(key, { row, text, code, count: 0, others: [] });
    }
  }

  list(): Problem[] {
    return [...this.#groups.values()]
      .map(({ row, text, code, count, others }) => {
        const list = others.join(', ') + (count > others.length ? ', …' : '');
        const suffix = count === 0 ? '' : ` (and ${formatCount(count, 'more row')}: ${list})`;
        return { row, text: text + suffix, code };
      })
      .sort((a, b) => (a.row ?? 0) - (b.row ?? 0));
  }
}

/** Starts a new request whenever the rows so far are a full batch or contain REQUEST_LIMITS_MAX limits. */
function* splitByLimits(rows: readonly CustomerRow[]): Generator<CustomerRow[]> {
  let part: CustomerRow[] = [];
  let limits = 0;
  for (const row of rows) {
    limits += row.change.limits.length;
    if (part.push(row) < BATCH_ROWS && limits < REQUEST_LIMITS_MAX) continue;
    yield part;
    [part, limits] = [[], 0];
  }
  if (part.length > 0) yield part;
}
