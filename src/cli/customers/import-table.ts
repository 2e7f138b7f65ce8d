/** Streams a CSV table of customers to the server, which applies all of the rows or none. */

import { formatCount } from '../../core/format-count.ts';
import { EncodingError, TableError } from '../../customers/csv/cell-values.ts';
import { BATCH_ROWS, splitByLimits } from '../../customers/csv/import-batches.ts';
import type { TableOptions, TableRow } from '../../customers/csv/layout.ts';
import { TableReader } from '../../customers/csv/table-reader.ts';
import type {
  BeginImportResponse,
  CommitImportResponse,
} from '../../gen/weir/admin/v1/customer_pb.ts';
import type { Context, OptionValues } from '../command.ts';
import { CommandError, ConfigurationError, InterruptedError } from '../errors.ts';
import type { CHANGE_OPTIONS } from '../options.ts';
import { NOTHING_CHANGED } from '../output.ts';
import { withProgress } from '../progress.ts';
import { type CustomerClient, connectCustomers } from './connect.ts';
import { openTableFile, type TableFile } from './table-file.ts';

/** Reading stops after this many errors. */
const ERRORS_SHOWN_MAX = 20;
/** A commit can take minutes, because the server compares up to a million rows with the active records. */
const COMMIT_TIMEOUT_MS = 600_000;
const ABORT_TIMEOUT_MS = 2000;

export interface ImportOptions
  extends OptionValues<typeof CHANGE_OPTIONS>,
    Pick<TableOptions, 'renames' | 'isPositional'> {
  readonly domain: string;
  readonly file: string;
  readonly replace: boolean;
}

export interface ImportResult {
  readonly rows: number;
  readonly response: CommitImportResponse;
  /** Warnings, such as skipped rows and ignored columns. They have already been printed to stderr. */
  readonly notices: readonly string[];
}

interface UploadResult {
  rows: number;
  notices: readonly string[];
  readonly errors: { readonly row: number; readonly text: string }[];
  isEncodingInvalid: boolean;
}

interface ImportSession {
  readonly client: CustomerClient;
  readonly table: TableFile;
  readonly beginResponse: BeginImportResponse;
  readonly options: ImportOptions;
}

export async function importTable(options: ImportOptions, context: Context): Promise<ImportResult> {
  const { domain, replace, by = context.user, reason, dryRun: validateOnly } = options;
  const client = await connectCustomers(options, context);
  const table = await openTableFile(options.file, context);
  let openImportId: string | null = null;
  try {
    const beginResponse = await client.beginImport({ domain, by, reason, replace });
    const { importId } = beginResponse;
    openImportId = importId;
    const { rows, notices } = await uploadAndReport(
      { client, table, beginResponse, options },
      context,
    );
    const response = await withProgress(context.terminal, (report) => {
      report(`${validateOnly ? 'comparing' : 'applying'} ${formatCount(rows, 'row')}`);
      return client.commitImport(
        { importId, validateOnly, rowCount: rows },
        { timeoutMs: COMMIT_TIMEOUT_MS },
      );
    });
    if (!validateOnly) openImportId = null;
    return { rows, response, notices };
  } catch (error) {
    const isBeforeCommit = error instanceof InterruptedError && error.lines.length === 0;
    throw isBeforeCommit ? new InterruptedError(`interrupted: ${NOTHING_CHANGED}`) : error;
  } finally {
    table.close();
    if (openImportId !== null) await abortImport(client, openImportId);
  }
}

/** Prints notices and row errors. Throws a CommandError unless the import can be committed. */
async function uploadAndReport(
  session: ImportSession,
  { terminal, output }: Context,
): Promise<UploadResult> {
  const { name } = session.table;
  const upload = await withProgress(terminal, (report) => uploadRows(session, report)).catch(
    (error: unknown) => {
      if (!(error instanceof CommandError) || error instanceof InterruptedError) throw error;
      const ErrorClass = error instanceof ConfigurationError ? ConfigurationError : CommandError;
      throw new ErrorClass(...error.lines, NOTHING_CHANGED);
    },
  );
  for (const notice of upload.notices) output.printError(`${name}: ${notice}`);
  const errors = upload.errors.toSorted((a, b) => a.row - b.row);
  for (const { row, text } of errors.slice(0, ERRORS_SHOWN_MAX))
    output.printError(`${name}, row ${row}: ${text}`);
  const ErrorClass = upload.isEncodingInvalid ? ConfigurationError : CommandError;
  if (errors.length > ERRORS_SHOWN_MAX)
    throw new ErrorClass(`stopped after ${ERRORS_SHOWN_MAX} errors: ${NOTHING_CHANGED}`);
  if (errors.length > 0) throw new ErrorClass(NOTHING_CHANGED);
  // With --replace, an empty file from a failed export would remove every customer.
  if (upload.rows === 0)
    throw new CommandError(`${name} contains no customers: ${NOTHING_CHANGED}`);
  return upload;
}

async function uploadRows(
  session: ImportSession,
  report: (text: string) => void,
): Promise<UploadResult> {
  const { client, table, beginResponse } = session;
  const upload: UploadResult = { rows: 0, notices: [], errors: [], isEncodingInvalid: false };
  const warnings: string[] = [];
  let warningCount = 0;
  let reader: TableReader | undefined;
  for await (const batch of table.readBatches(BATCH_ROWS)) {
    reader ??= createReader(batch, session);
    const { customers: rows, errors } = reader.read(batch);
    upload.errors.push(...errors.map(({ row, error }) => ({ row, text: error.message })));
    upload.isEncodingInvalid ||= errors.some(({ error }) => error instanceof EncodingError);
    for (const part of splitByLimits(rows)) {
      const response = await client.addImportRows({ importId: beginResponse.importId, rows: part });
      upload.errors.push(...response.errors);
      for (const { row, text } of response.warnings) {
        warningCount += 1;
        if (warningCount <= ERRORS_SHOWN_MAX) warnings.push(`row ${row}: ${text}`);
      }
    }
    upload.rows += rows.length;
    report(`checked ${formatCount(upload.rows, 'row')}`);
    if (upload.errors.length > ERRORS_SHOWN_MAX) break;
  }
  if (warningCount > warnings.length)
    warnings.push(formatCount(warningCount - warnings.length, 'more warning'));
  upload.notices = [...(reader?.notices ?? []), ...warnings];
  return upload;
}

function createReader(
  firstRows: readonly TableRow[],
  { table, beginResponse, options }: ImportSession,
): TableReader {
  const { keys, limitNames } = beginResponse;
  try {
    return new TableReader(firstRows, { ...options, keys, limitNames, separator: table.separator });
  } catch (error) {
    if (!(error instanceof TableError)) throw error;
    const advice = options.isPositional
      ? []
      : ["to rename a column, use --column, as in --column 'Tier=plan'"];
    throw new CommandError(`${table.name}: ${error.message}`, ...advice);
  }
}

/**
 * Discards the uncommitted import, so that the next one can start immediately. If this request fails, the server
 * discards the import after a while.
 */
async function abortImport(client: CustomerClient, importId: string): Promise<void> {
  const signal = AbortSignal.timeout(ABORT_TIMEOUT_MS);
  await client.abortImport({ importId }, { signal }).catch(() => {});
}
