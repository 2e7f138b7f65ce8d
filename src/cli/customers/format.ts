/** Formats customer records and their history as text. */

import { timestampDate } from '@bufbuild/protobuf/wkt';
import { formatCount, formatInteger } from '../../core/format-count.ts';
import type { Customer, HistoryEntry, ImportCounts } from '../../gen/weir/admin/v1/customer_pb.ts';
import { formatTable } from '../table.ts';

export function formatRecord(customer: Customer | undefined): string {
  return customer?.summary || 'no record';
}

export function formatCounts(counts: ImportCounts | undefined): string {
  const { added = 0, changed = 0, unchanged = 0, removed = 0 } = counts ?? {};
  return Object.entries({ new: added, changed, unchanged, removed })
    .map(([name, count]) => `${formatInteger(count)} ${name}`)
    .join(', ');
}

export function describeNewCounters(customers: number): string {
  return `the billing day changes for ${formatCount(customers, 'customer')}, so Weir starts new counters for them`;
}

/** The table ignores the terminal's width, because truncation would cut the change and its reason. */
export function formatHistory(entries: readonly HistoryEntry[]): string[] {
  return formatTable(
    ['TIME (UTC)', 'BY', 'ACTION', 'TARGET', 'CHANGE', 'REASON'],
    entries.map(({ at, by, action, domain, descriptor, rule, before, after, counts, reason }) => [
      at === undefined ? '' : timestampDate(at).toISOString().slice(0, 19).replace('T', ' '),
      by,
      action,
      [domain, descriptor, rule].filter(Boolean).join(' '),
      counts === undefined ? `${before || 'none'} → ${after || 'none'}` : formatCounts(counts),
      reason,
    ]),
  );
}
