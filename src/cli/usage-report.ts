/**
 * Fetches the pages of `weir usage` and prints their rows. The server may return a row twice, so duplicates are
 * dropped. CSV and JSON are streamed.
 */
import type { JsonValue } from '@bufbuild/protobuf';
import type { Timestamp } from '@bufbuild/protobuf/wkt';
import type { CsvRow } from '../customers/csv/csv-row.ts';
import { type Usage, UsageService } from '../gen/weir/admin/v1/usage_pb.ts';
import { type Connection, connectService, getReceivedJson } from './admin-client.ts';
import type { Context } from './command.ts';
import { printCsv } from './csv-writer.ts';
import { DigestSet } from './digest-set.ts';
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
];

interface UsageQuery {
  readonly domain: string;
  readonly limit: string;
  readonly periodsAgo: number;
}

interface Row {
  readonly usage: Usage;
  /** As the server sent it. */
  readonly json: JsonValue;
}

/** Prints nothing before the first page has arrived, so that a failed request leaves stdout empty. */
interface Printer {
  addPage(rows: readonly Row[], isFirst: boolean): Promise<void> | void;
  finish(total: number): Promise<void> | void;
}

const PRINTERS = { table: createTablePrinter, csv: createCsvPrinter, json: createJsonPrinter };

export async function printUsage(
  query: UsageQuery,
  { format, ...connection }: Connection & { readonly format: keyof typeof PRINTERS },
  context: Context,
): Promise<void> {
  const { output, terminal } = context;
  const client = await connectService(UsageService, connection, context);
  const printer = PRINTERS[format](context);
  const seen = new DigestSet();
  let [total, skipped] = [0, 0];
  await withProgress(terminal, async (report) => {
    let pageToken = '';
    do {
      const page = await client.listUsage({ ...query, pageToken });
      const received = getReceivedJson(page)['usages'] as JsonValue[];
      const rows = page.usages
        .map((usage, index) => ({ usage, json: received[index] as JsonValue }))
        .filter(({ usage }) =>
          seen.add(`${usage.periodStart?.seconds} ${usage.periodEnd?.seconds} ${usage.descriptor}`),
        );
      report('');
      await printer.addPage(rows, pageToken === '');
      total += rows.length;
      skipped += page.skipped;
      report(`listed ${pluralize(total, 'row')}`);
      pageToken = page.nextPageToken;
    } while (pageToken !== '');
  });
  await printer.finish(total);
  if (skipped > 0)
    output.printError(
      `weir: skipped ${pluralize(skipped, 'counter')} with a value that is too long or is not UTF-8`,
    );
  if (total > 0) return;
  const hint =
    query.periodsAgo === 0 ? '' : '. Weir starts keeping periods when you set keep_periods';
  output.printError(`weir: no usage of '${query.limit}' is recorded in this period${hint}`);
}

function createCsvPrinter({ output }: Context): Printer {
  return {
    addPage: (rows, isFirst) =>
      printCsv(
        [...(isFirst ? [COLUMNS] : []), ...rows.map(({ usage }) => listCells(usage))],
        output,
      ),
    finish: () => {},
  };
}

/** Holds back the latest row, because the last row must not end with a comma. */
function createJsonPrinter({ output }: Context): Printer {
  let pending: string[] = [];
  return {
    addPage: (rows, isFirst) => {
      const lines = [...pending, ...rows.map(({ json }) => `  ${JSON.stringify(json)}`)];
      pending = lines.splice(-1);
      return printPage(
        [...(isFirst ? ['{"usages": ['] : []), ...lines.map((line) => `${line},`)],
        output,
      );
    },
    finish: () => printPage([...pending, ']}'], output),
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
  } = usage;
  return [
    descriptor,
    formatTime(periodStart),
    formatTime(periodEnd),
    used,
    allowed,
    rejected,
    limit,
    plan,
  ];
}

function formatTime(time: Timestamp | undefined): string {
  return new Date(Number(time?.seconds) * 1000).toISOString().replace('.000', '');
}
