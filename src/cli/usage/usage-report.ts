/**
 * Fetches the pages of `weir usage` and prints their rows. The server may return a row twice, so duplicates are
 * dropped. CSV and JSON are streamed.
 */
import type { JsonValue } from '@bufbuild/protobuf';
import { formatCount } from '../../core/format-count.ts';
import { fetchPages } from '../../core/pages.ts';
import { explainUsageNote } from '../../core/usage-notes.ts';
import {
  compareUsage,
  createUsageCsv,
  listUsageCells,
  omitRepeatedGaps,
  USAGE_COLUMNS,
  UsageSummary,
} from '../../customers/csv/usage-table.ts';
import { type Usage, UsageService } from '../../gen/weir/admin/v1/usage_pb.ts';
import { type Connection, connectService, getReceivedJson } from '../admin-client.ts';
import type { Context } from '../command.ts';
import { printCsv } from '../output/csv-writer.ts';
import { printLines, printPage } from '../output/output.ts';
import { withProgress } from '../output/progress.ts';
import { formatTable } from '../output/table.ts';
import { type AcceptedNotes, explainStrictFailure } from './accepted-notes.ts';
import { DigestSet } from './digest-set.ts';

/** A table is built in memory, so it shows only this many rows: those with the most usage. */
const TABLE_ROWS_MAX = 10_000;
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
  finish(total: number, notes: readonly string[], gaps: readonly JsonValue[]): Promise<void> | void;
}

const PRINTERS = { table: createTablePrinter, csv: createCsvPrinter, json: createJsonPrinter };

interface PrintOptions extends Connection {
  readonly format: keyof typeof PRINTERS;
  readonly strict: boolean | undefined;
  readonly accepted: AcceptedNotes;
}

/** Resolves to true if any usage may be wrong or missing, apart from the accepted notes. */
export async function printUsage(
  query: UsageQuery,
  { format, strict, accepted, ...connection }: PrintOptions,
  context: Context,
): Promise<boolean> {
  const client = await connectService(UsageService, connection, context);
  const printer = PRINTERS[format](context, query);
  const summary = new UsageSummary(() => new DigestSet());
  const allGaps: JsonValue[] = [];
  await withProgress(context.terminal, async (report) => {
    for await (const page of fetchPages(client.listUsage, query)) {
      const { usages, gaps = [] } = getReceivedJson(page);
      allGaps.push(...omitRepeatedGaps(gaps as JsonValue[], allGaps));
      const added = summary.addPage(page);
      if (added === null) continue;
      const rows = added.indexes.map((index) => ({
        usage: page.usages[index] as Usage,
        json: (usages as JsonValue[])[index] as JsonValue,
      }));
      report('');
      await printer.addPage(rows, added.keys);
      report(`listed ${formatCount(summary.total, 'row')}`);
    }
  });
  await printer.finish(summary.total, [...summary.notes], allGaps);
  for (const line of listWarnings(summary, query)) context.output.printError(`weir: ${line}`);
  const failure = explainStrictFailure(summary, accepted);
  if (strict && failure !== null) context.output.printError(`weir: ${failure}`);
  if (strict && summary.skipped > 0)
    context.output.printError(
      'weir: --strict failed because of skipped counters, which --accept does not cover',
    );
  return summary.skipped > 0 || failure !== null;
}

function listWarnings(summary: UsageSummary, query: UsageQuery): string[] {
  const { total, skipped } = summary;
  const lines = summary
    .listNotes()
    .map((note) => `note ${note} (${summary.formatExtent(note)}): ${explainUsageNote(note)}`);
  if (skipped > 0)
    lines.push(
      `skipped ${formatCount(skipped, 'counter')} with a value that is too long or is not UTF-8`,
    );
  const isCurrent = query.periodsAgo === 0 && query.month === '';
  const hint = isCurrent ? '' : '. Weir starts keeping periods when you set keep_periods';
  if (total === 0)
    lines.push(`no usage of '${query.customer || query.limit}' is recorded in this period${hint}`);
  return lines;
}

function createCsvPrinter({ output }: Context, { limit }: UsageQuery): Printer {
  const toCsvRows = createUsageCsv(limit);
  return {
    addPage: (rows, keys) =>
      printCsv(
        toCsvRows(
          rows.map(({ usage }) => usage),
          keys,
        ),
        output,
      ),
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
    finish: (_, notes, gaps) =>
      printPage(
        [...pending, `], "notes": ${JSON.stringify(notes)}, "gaps": ${JSON.stringify(gaps)}}`],
        output,
      ),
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
      const rows = largest.map(listUsageCells);
      const shown = [...USAGE_COLUMNS.entries()].filter(([column]) =>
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
