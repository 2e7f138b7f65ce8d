/** Uploads and downloads customer tables in pieces, so that a million rows do not freeze the tab. */
import { parse } from 'csv-parse/browser/esm';
import { fetchPages } from '../../core/pages.ts';
import { TableError } from '../../customers/csv/cell-values.ts';
import { formatCsv } from '../../customers/csv/csv-row.ts';
import { EXPORT_TITLES, toExportRow } from '../../customers/csv/export-row.ts';
import type { TableOptions } from '../../customers/csv/layout.ts';
import { openTable } from '../../customers/csv/table-source.ts';
import { type Upload, uploadTable } from '../../customers/csv/upload-table.ts';
import type { BeginImportResponse } from '../../gen/weir/admin/v1/customer_pb.ts';
import { customerApi } from '../api.ts';

const CHUNK_BYTES = 65_536;
const EXPORT_PAGE_SIZE = 1000;

export interface Progress {
  readonly signal: AbortSignal;
  readonly report: (rows: number) => void;
}

/** The fields of ListCustomersRequest that select customers. */
export interface CustomerFilter {
  readonly domain: string;
  readonly search: string;
  readonly plan?: string;
  readonly blocked?: boolean;
  readonly orphaned?: boolean;
}

/** Throws a TableError if the file is unreadable or not a text table. */
export async function uploadFile(
  file: File,
  { importId, keys, limitNames, plans }: BeginImportResponse,
  { allowOrphaned, ...options }: Partial<TableOptions> & { readonly allowOrphaned: boolean },
  { signal, report }: Progress,
): Promise<Upload> {
  if (file.size === 0) throw new TableError(`${file.name} is empty.`);
  return uploadTable(
    await openTable(file.name, readChunks(file), parse),
    { ...options, keys, limitNames, plans },
    {
      send: (rows) => customerApi.addImportRows({ importId, rows, allowOrphaned }, { signal }),
      report,
    },
  );
}

/** The browser cannot read a file that was saved again after the operator chose it. */
async function* readChunks(file: File): AsyncGenerator<Uint8Array> {
  try {
    for (let offset = 0; offset < file.size; offset += CHUNK_BYTES)
      yield new Uint8Array(await file.slice(offset, offset + CHUNK_BYTES).arrayBuffer());
  } catch {
    throw new TableError(`Cannot read ${file.name}. The file may have changed: choose it again.`);
  }
}

/** Resolves with the number of customers. Nothing is saved unless the listing is complete. */
export async function downloadCustomers(
  filter: CustomerFilter,
  { signal, report }: Progress,
): Promise<number> {
  const parts = [new Blob([formatCsv([EXPORT_TITLES])])];
  // A concurrent change can make the listing repeat a customer. Skip repeats, because an import rejects them.
  const seen = new Set<string>();
  const request = { ...filter, pageSize: EXPORT_PAGE_SIZE };
  for await (const page of fetchPages(customerApi.listCustomers, request, { signal })) {
    const unseen = page.customers.filter(
      ({ descriptor }) => !seen.has(descriptor) && seen.add(descriptor),
    );
    parts.push(new Blob([formatCsv(unseen.map(toExportRow))]));
    report(seen.size);
  }
  const { domain, search, ...conditions } = filter;
  saveCsv(`${domain}-customers`, search !== '' || Object.keys(conditions).length > 0, parts);
  return seen.size;
}

/** The name says if the file is filtered, because an import or a bill would take it for the whole list. */
export function saveCsv(name: string, isFiltered: boolean, parts: BlobPart[]): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob(parts, { type: 'text/csv' }));
  link.download = `${name}${isFiltered ? '-filtered' : ''}.csv`;
  link.click();
  URL.revokeObjectURL(link.href);
}
