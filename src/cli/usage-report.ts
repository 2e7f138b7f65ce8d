/**
 * Fetches the pages of `weir usage` and prints their rows. The server may return a row twice, so duplicates are
 * dropped. CSV and JSON are streamed.
 */
import type { JsonValue } from '@bufbuild/protobuf';
import type { Timestamp } from '@bufbuild/protobuf/wkt';
import { UNLIMITED } from '../core/rules/limit.ts';
import { USAGE_NOTES, type UsageNote } from '../core/usage-notes.ts';
import type { CsvRow } from '../customers/csv/csv-row.ts';
import { type Usage, UsageService } from '../gen/weir/admin/v1/usage_pb.ts';
import { type Connection, connectService, getReceivedJson } from './admin-client.ts';
import type { Context } from './command.ts';
import { printCsv } from './csv-writer.ts';
import { DigestSet } from './digest-set.ts';
import { CommandError } from './errors.ts';
import { pluralize, printLines, printPage } from './output.ts';
import { withProgress } from './progress.ts';
import { formatTable } from './table.ts';

/** A table is built in memory, so it shows only this many rows: those with the most usage. */
const TABLE_ROWS_MAX = 10_000;
const COLUMNS = [
  'customer',
  'period_start',
  'period_end',
  'used',
  'allowed',
  'rejected',
  'limit',
  'plan',
  'refunded',
  'notes',
  // CSV has this column only in a listing of several limits.
  'limit_name',
];

interface UsageQuery {
  readonly domain: string;
  readonly limit: string;
  readonly customer: string;
  readonly periodsAgo: number;
  readonly month: string;
}

interface Row {
  readonly usage: Usage;
  /** As the server sent it. */
  readonly json: JsonValue;
}

/** Gets no page before the first row or the last page, so that a failed request leaves stdout empty. */
interface Printer {
  /** `keys` is present with the first page, and lists the descriptor keys. */
  addPage(rows: readonly Row[], keys: readonly string[] | null): Promise<void> | void;
  /** `notes` are those of the listing as a whole. */
  finish(total: number, notes: readonly string[]): Promise<void> | void;
}

const PRINTERS = { table: createTablePrinter, csv: createCsvPrinter, json: createJsonPrinter };

interface PrintOptions extends Connection {
  readonly format: keyof typeof PRINTERS;
  readonly strict: boolean | undefined;
}

/** What the pages have shown so far. */
class Summary {
  readonly #seenRows = new DigestSet();
  readonly #seenPeriods = new DigestSet();
  /** The number of rows that have each note. */
  readonly rowNotes = new Map<string, number>();
  readonly notes = new Set<string>();
  total = 0;
  skipped = 0;

  /** Returns false if the row is a duplicate. */
  add({ periodStart, periodEnd, descriptor, counter, limitName, notes }: Usage): boolean {
    const period = `${periodStart?.seconds} ${periodEnd?.seconds} ${descriptor} ${limitName}`;
    if (!this.#seenRows.add(JSON.stringify([counter, period]))) return false;
    // A billing system may keep only one of two rows for the same customer and period.
    if (!this.#seenPeriods.add(period)) this.notes.add('limit_changed' satisfies UsageNote);
    for (const note of notes) this.rowNotes.set(note, (this.rowNotes.get(note) ?? 0) + 1);
    this.total += 1;
    return true;
  }
}

/** Resolves to true if any usage may be wrong or missing. */
export async function printUsage(
  query: UsageQuery,
  { format, strict, ...connection }: PrintOptions,
  context: Context,
): Promise<boolean> {
  const client = await connectService(UsageService, connection, context);
  const printer = PRINTERS[format](context, query);
  const summary = new Summary();
  await withProgress(context.terminal, async (report) => {
    let pageToken = '';
    do {
      const page = await client.listUsage({ ...query, pageToken });
      const { usages, notes } = getReceivedJson(page);
      // A 0.4.0 server would ignore the month and the customer, and has no notes.
      if (notes === undefined && (strict || query.month !== '' || query.customer !== ''))
        throw new CommandError(
          '--strict, --customer and --period YYYY-MM need Weir 0.5.0 or later: upgrade the server',
        );
      const isFirst = summary.total === 0;
      const rows = page.usages
        .map((usage, index) => ({ usage, json: (usages as JsonValue[])[index] as JsonValue }))
        .filter(({ usage }) => summary.add(usage));
      for (const note of page.notes) summary.notes.add(note);
      summary.skipped += page.skipped;
      pageToken = page.nextPageToken;
      if (summary.total === 0 && pageToken !== '') continue;
      const keys = [
        ...page.descriptorKeys,
        ...rows.flatMap(({ usage }) => Object.keys(usage.entries)),
      ];
      report('');
      await printer.addPage(rows, isFirst ? [...new Set(keys)] : null);
      report(`listed ${pluralize(summary.total, 'row')}`);
    } while (pageToken !== '');
  });
  await printer.finish(summary.total, [...summary.notes]);
  for (const line of listWarnings(summary, query)) context.output.printError(`weir: ${line}`);
  return summary.skipped + summary.notes.size + summary.rowNotes.size > 0;
}

function listWarnings({ notes, rowNotes, total, skipped }: Summary, query: UsageQuery): string[] {
  const lines = [...new Set([...notes, ...rowNotes.keys()])].map((note) => {
    const extent = notes.has(note) ? 'this period' : pluralize(rowNotes.get(note) ?? 0, 'row');
    const explanation = (USAGE_NOTES as Record<string, string>)[note] ?? 'see the usage guide';
    return `note ${note} (${extent}): ${explanation}`;
  });
  if (skipped > 0)
    lines.push(
      `skipped ${pluralize(skipped, 'counter')} with a value that is too long or is not UTF-8`,
    );
  const isCurrent = query.periodsAgo === 0 && query.month === '';
  const hint = isCurrent ? '' : '. Weir starts keeping periods when you set keep_periods';
  if (total === 0)
    lines.push(`no usage of '${query.customer || query.limit}' is recorded in this period${hint}`);
  return lines;
}

/** The key columns have a prefix, because a descriptor key can be named like another column. */
function createCsvPrinter({ output }: Context, { limit }: UsageQuery): Printer {
  const columns = limit === '' ? COLUMNS : COLUMNS.slice(0, -1);
  let columnKeys: readonly string[] = [];
  return {
    addPage: (rows, keys) => {
      columnKeys = keys ?? columnKeys;
      const header = keys === null ? [] : [[...columns, ...keys.map((key) => `key_${key}`)]];
      const cells = rows.map(({ usage }) => {
        const values = new Map(Object.entries(usage.entries));
        return [
          ...listCells(usage).slice(0, columns.length),
          ...columnKeys.map((key) => values.get(key) ?? ''),
        ];
      });
      return printCsv([...header, ...cells], output);
    },
    finish: () => {},
  };
}

/** Holds back the latest row, because the last row must not end with a comma. */
function createJsonPrinter({ output }: Context): Printer {
  let pending: string[] = [];
  return {
    addPage: (rows, keys) => {
      const lines = [...pending, ...rows.map(({ json }) => `  ${JSON.stringify(json)}`)];
      pending = lines.splice(-1);
      return printPage(
        [...(keys === null ? [] : ['{"usages": [']), ...lines.map((line) => `${line},`)],
        output,
      );
    },
    finish: (_, notes) => printPage([...pending, `], "notes": ${JSON.stringify(notes)}}`], output),
  };
}

function createTablePrinter({ output, terminal }: Context): Printer {
  let largest: Usage[] = [];
  const keepLargest = (): void => {
    largest = largest.toSorted(compareUsage).slice(0, TABLE_ROWS_MAX);
  };
  return {
    addPage: (rows) => {
      for (const { usage } of rows) largest.push(usage);
      if (largest.length > 2 * TABLE_ROWS_MAX) keepLargest();
    },
    finish: (total) => {
      if (total === 0) return;
      keepLargest();
      const rows = largest.map(listCells);
      const shown = [...COLUMNS.entries()].filter(([column]) =>
        rows.some((row) => row[column] !== ''),
      );
      const headers = shown.map(([column, name]) => {
        const isNumeric = rows.some((row) => typeof row[column] === 'number');
        return (isNumeric ? '>' : '') + name.replace('_', ' ').toUpperCase();
      });
      const cells = rows.map((row) => shown.map(([column]) => String(row[column])));
      printLines(formatTable(headers, cells, terminal.width), output);
      if (total > rows.length)
        output.printError(
          `weir: showing the ${rows.length} largest of ${total} rows: use --format csv for all`,
        );
    },
  };
}

function compareUsage(a: Usage, b: Usage): number {
  const difference = (b.used ?? b.allowed ?? 0) - (a.used ?? a.allowed ?? 0);
  return difference || (a.descriptor < b.descriptor ? -1 : 1);
}

/** In the order of COLUMNS. A count that does not apply is empty. */
function listCells(usage: Usage): CsvRow {
  const {
    descriptor,
    periodStart,
    periodEnd,
    used = '',
    allowed = '',
    rejected = '',
    limit,
    plan,
    refunded = '',
    notes,
    limitName = '',
  } = usage;
  return [
    descriptor,
    formatTime(periodStart),
    formatTime(periodEnd),
    used,
    allowed,
    rejected,
    limit === UNLIMITED ? 'unlimited' : limit,
    plan,
    refunded,
    notes.join(' '),
    limitName,
  ];
}

function formatTime(time: Timestamp | undefined): string {
  return new Date(Number(time?.seconds) * 1000).toISOString().replace('.000', '');
}
