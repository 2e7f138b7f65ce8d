/** Loads a usage listing into the browser. The result is the whole listing or an error, never a part of the listing. */
import { createInvalidError } from '../core/operation-error.ts';
import { fetchPages } from '../core/pages.ts';
import { formatCsv } from '../customers/csv/csv-row.ts';
import {
  compareUsage,
  createUsageCsv,
  parsePeriod,
  UsageSummary,
} from '../customers/csv/usage-table.ts';
import type { Usage } from '../gen/weir/admin/v1/usage_pb.ts';
import { usageApi } from './api.ts';
import type { Progress } from './changes/customer-file.ts';
import { formatNumber } from './format.ts';

/** The tab holds every row in memory. The CLI streams any number of rows. */
const USAGE_ROWS_MAX = 50_000;

export type UsageQuery = Readonly<Record<'domain' | 'limit' | 'period', string>>;

export interface UsageListing {
  /** Most usage first. */
  readonly rows: readonly Usage[];
  readonly summary: UsageSummary;
  /** Returns the parts of a CSV file with the rows that `search` selects. */
  readonly formatCsvParts: (search: string) => string[];
}

export async function loadUsage(
  { domain, limit, period }: UsageQuery,
  { signal, report }: Progress,
): Promise<UsageListing> {
  const selection = parsePeriod(period);
  if (selection === null)
    throw createInvalidError(`'${period}' is not a period. Choose another one.`);
  const summary = new UsageSummary(createTextSet);
  const pages: { readonly usages: Usage[]; readonly keys: readonly string[] | null }[] = [];
  const request = { domain, limit, ...selection };
  for await (const page of fetchPages(usageApi.listUsage, request, { signal })) {
    const added = summary.addPage(page);
    if (added === null) continue;
    if (summary.total > USAGE_ROWS_MAX)
      throw createInvalidError(
        `the console holds at most ${formatNumber(USAGE_ROWS_MAX)} rows. To export all rows, run the command below.`,
      );
    const usages = added.indexes.map((index) => page.usages[index] as Usage);
    pages.push({ usages, keys: added.keys });
    report(summary.total);
  }
  const formatCsvParts = (search: string): string[] => {
    const toCsvRows = createUsageCsv(limit);
    return pages.map(({ usages, keys }) => formatCsv(toCsvRows(filterUsage(usages, search), keys)));
  };
  return {
    rows: pages.flatMap(({ usages }) => usages).sort(compareUsage),
    summary,
    formatCsvParts,
  };
}

export function filterUsage(rows: readonly Usage[], search: string): Usage[] {
  const needle = search.trim().toLowerCase();
  return rows.filter(({ descriptor }) => descriptor.toLowerCase().includes(needle));
}

function createTextSet(): { add(text: string): boolean } {
  const texts = new Set<string>();
  return { add: (text) => texts.size < texts.add(text).size };
}
