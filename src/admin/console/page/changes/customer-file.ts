/** Uploads and downloads customer tables in pieces, so that a million rows do not freeze the tab. */
import { parse } from 'csv-parse/browser/esm';
import { TableError } from '../../../../customers/csv/cell-values.ts';
import { formatCsvRow } from '../../../../customers/csv/csv-row.ts';
import { EXPORT_TITLES, toExportRow } from '../../../../customers/csv/export-row.ts';
import {
  detectFormat,
  type FileFormat,
  HEAD_BYTES,
} from '../../../../customers/csv/file-format.ts';
import {
  BATCH_ROWS,
  getCsvOptions,
  splitByLimits,
} from '../../../../customers/csv/import-batches.ts';
import type { TableOptions, TableRow } from '../../../../customers/csv/layout.ts';
import { TableReader } from '../../../../customers/csv/table-reader.ts';
import type { BeginImportResponse } from '../../../../gen/weir/admin/v1/customer_pb.ts';
import { customerApi } from '../api.ts';

/** The maximum number of errors, and of warnings, to show. More errors stop the upload. */
const MESSAGES_MAX = 20;
const CHUNK_BYTES = 65_536;
const EXPORT_PAGE_SIZE = 1000;

export interface Upload {
  readonly rows: number;
  /** An upload with errors cannot be committed. */
  readonly errors: readonly string[];
  readonly notices: readonly string[];
}

export interface Progress {
  readonly signal: AbortSignal;
  readonly report: (rows: number) => void;
}

/** Throws a TableError if the file is not a valid table, or if its columns cannot be identified. */
export async function uploadTable(
  file: File,
  { importId, keys, limitNames }: BeginImportResponse,
  renames: NonNullable<TableOptions['renames']>,
  { signal, report }: Progress,
): Promise<Upload> {
  const head = await readBytes(file, 0, HEAD_BYTES);
  if (head.length === 0) throw new TableError(`${file.name} is empty.`);
  const format = detectFormat(head);
  if ('problem' in format) throw new TableError(`${file.name} ${format.problem}`);
  const errors: { row: number; text: string }[] = [];
  const warnings: string[] = [];
  let [rows, warningCount] = [0, 0];
  let reader: TableReader | undefined;
  for await (const batch of readBatches(file, format)) {
    reader ??= new TableReader(batch, { keys, limitNames, renames, separator: format.separator });
    const result = reader.read(batch);
    errors.push(...result.errors.map(({ row, error }) => ({ row, text: error.message })));
    for (const part of splitByLimits(result.customers)) {
      const response = await customerApi.addImportRows({ importId, rows: part }, { signal });
      errors.push(...response.errors);
      warnings.push(
        ...response.warnings.slice(0, MESSAGES_MAX - warnings.length).map(formatRowMessage),
      );
      warningCount += response.warnings.length;
    }
    rows += result.customers.length;
    report(rows);
    if (errors.length > MESSAGES_MAX) break;
  }
  if (warningCount > warnings.length)
    warnings.push(`${warningCount - warnings.length} more warnings`);
  const messages = errors
    .toSorted((a, b) => a.row - b.row)
    .slice(0, MESSAGES_MAX)
    .map(formatRowMessage);
  if (errors.length > MESSAGES_MAX) messages.push(`Stopped after ${MESSAGES_MAX} errors.`);
  // A failed export can leave a file without rows. Importing it with `replace` would delete every customer.
  if (rows === 0 && errors.length === 0) messages.push(`${file.name} contains no customers.`);
  return { rows, errors: messages, notices: [...(reader?.notices ?? []), ...warnings] };
}

/** The browser cannot read a file that was saved again after the operator chose it. */
async function readBytes(file: File, offset: number, length: number): Promise<Uint8Array> {
  try {
    return new Uint8Array(await file.slice(offset, offset + length).arrayBuffer());
  } catch {
    throw new TableError(`Cannot read ${file.name}. The file may have changed: choose it again.`);
  }
}

function formatRowMessage({ row, text }: { row: number; text: string }): string {
  return `Row ${row}: ${text}`;
}

async function* readBatches(
  file: File,
  { encoding, separator }: FileFormat,
): AsyncGenerator<TableRow[]> {
  const pending: TableRow[] = [];
  let row = 0;
  const parser = parse(getCsvOptions(separator));
  parser.on('data', (cells: string[]) => pending.push({ row: ++row, cells }));
  const isValid = new Promise<boolean>((resolve) => {
    parser.on('end', () => resolve(true)).on('error', () => resolve(false));
  });
  const decoder = new TextDecoder(encoding);
  for (let offset = 0; offset < file.size; offset += CHUNK_BYTES) {
    const bytes = await readBytes(file, offset, CHUNK_BYTES);
    parser.write(decoder.decode(bytes, { stream: offset + CHUNK_BYTES < file.size }));
    while (pending.length >= BATCH_ROWS) yield pending.splice(0, BATCH_ROWS);
  }
  parser.end();
  if (!(await isValid))
    throw new TableError(
      `Row ${row + 1}: a quoted cell is not closed correctly: end it with a quote, and write quotes inside it twice`,
    );
  while (pending.length > 0) yield pending.splice(0, BATCH_ROWS);
}

/** Resolves with the number of customers. Nothing is saved unless the listing is complete. */
export async function downloadCustomers(
  domain: string,
  { signal, report }: Progress,
): Promise<number> {
  const parts = [new Blob([`${formatCsvRow(EXPORT_TITLES)}\n`])];
  // A concurrent change can make the listing repeat a customer. Skip repeats, because an import rejects them.
  const seen = new Set<string>();
  let pageToken = '';
  do {
    const page = await customerApi.listCustomers(
      { domain, pageSize: EXPORT_PAGE_SIZE, pageToken },
      { signal },
    );
    const unseen = page.customers.filter(
      ({ descriptor }) => !seen.has(descriptor) && seen.add(descriptor),
    );
    parts.push(new Blob(unseen.map((customer) => `${formatCsvRow(toExportRow(customer))}\n`)));
    report(seen.size);
    pageToken = page.nextPageToken;
  } while (pageToken !== '');
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob(parts, { type: 'text/csv' }));
  link.download = `${domain}-customers.csv`;
  link.click();
  URL.revokeObjectURL(link.href);
  return seen.size;
}
