/** Formats customer records and their history as text. */

import { timestampDate } from '@bufbuild/protobuf/wkt';
import { NOTHING_CHANGED } from '../../core/dry-run.ts';
import { formatCount, formatInteger } from '../../core/format-count.ts';
import { quoteForShell } from '../../core/visible-text.ts';
import { describeAccessChanges, describeKeptValues } from '../../customers/records/removals.ts';
import type {
  CommitImportResponse,
  Customer,
  HistoryEntry,
  ImportCounts,
} from '../../gen/weir/admin/v1/customer_pb.ts';
import { formatTable } from '../output/table.ts';

export function formatRecord(customer: Customer | undefined): string {
  return customer?.summary || 'no record';
}

export function formatCounts(counts: ImportCounts | undefined): string {
  const { added = 0, changed = 0, unchanged = 0, removed = 0 } = counts ?? {};
  return Object.entries({ new: added, changed, unchanged, removed })
    .map(([name, count]) => `${formatInteger(count)} ${name}`)
    .join(', ');
}

/** Names the removed customers of the response's sample. */
export function formatRemoved({ counts, sample }: CommitImportResponse): string[] {
  const lines = sample.filter(({ after }) => after === undefined).map(formatChange);
  const more = (counts?.removed ?? 0) - lines.length;
  return more > 0 ? [...lines, `  and ${formatInteger(more)} more removed`] : lines;
}

/** Names the customers of the response's sample who keep a record, but lose their plan. */
export function formatLostPlans({ sample }: CommitImportResponse): string[] {
  return sample.filter(({ before, after }) => before?.plan && after?.plan === '').map(formatChange);
}

/** The lines below an import's counts. Only a dry run shows examples of changes other than removals. */
export function formatImportDetails(
  domain: string,
  response: CommitImportResponse,
  { dryRun, replace }: { readonly dryRun: boolean; readonly replace: boolean },
): string[] {
  const { sample, newCounters, kept, keptBlocked, undoId } = response;
  const lines = formatRemoved(response);
  if (dryRun) lines.push(...sample.filter(({ after }) => after !== undefined).map(formatChange));
  if (dryRun) lines.push(...describeAccessChanges(response.accessChanges));
  if (newCounters > 0) lines.push(describeNewCounters(newCounters));
  lines.push(...describeKeptValues(response));
  if (keptBlocked > 0)
    lines.push(
      `kept ${formatCount(keptBlocked, 'blocked customer')} not in the file, which has no blocked column`,
    );
  if (kept > keptBlocked) {
    const cause = replace
      ? 'with other keys than those of the file'
      : 'not in the file: use --replace to remove them';
    lines.push(`kept ${formatCount(kept - keptBlocked, 'customer')} ${cause}`);
  }
  if (dryRun) lines.push(NOTHING_CHANGED);
  else if (undoId !== '' && (response.counts?.removed ?? 0) > 0)
    lines.push(`to undo: weir customer undo ${quoteForShell(domain)} ${undoId} --reason REASON`);
  return lines;
}

function formatChange({ before, after }: CommitImportResponse['sample'][number]): string {
  return `  ${(after ?? before)?.descriptor}: ${formatRecord(before)} → ${formatRecord(after)}`;
}

export function describeNewCounters(customers: number): string {
  return `the billing day changes for ${formatCount(customers, 'customer')}, so their usage continues on other counters`;
}

/** The table ignores the terminal's width, because truncation would cut the change and its reason. */
/** An edit of the limits is followed by its diff. */
export function formatHistory(entries: readonly HistoryEntry[]): string[] {
  const [header = '', ...rows] = formatHistoryTable(entries);
  const diffs = entries.map(({ diff }) => diff.map((line) => `  ${line}`));
  return [header, ...rows.flatMap((row, index) => [row, ...(diffs[index] ?? [])])];
}

function formatHistoryTable(entries: readonly HistoryEntry[]): string[] {
  return formatTable(
    ['TIME (UTC)', 'BY', 'ACTION', 'TARGET', 'CHANGE', 'REASON'],
    entries.map(
      ({
        at,
        by,
        action,
        domain,
        descriptor,
        rule,
        displayName,
        before,
        after,
        counts,
        undoId,
        reason,
      }) => [
        at === undefined ? '' : timestampDate(at).toISOString().slice(0, 19).replace('T', ' '),
        by,
        undoId === '' ? action : `${action} ${undoId}`,
        [domain, descriptor, displayName || rule].filter(Boolean).join(' '),
        counts === undefined ? describeChange(action, before, after) : formatCounts(counts),
        reason,
      ],
    ),
  );
}

function describeChange(action: string, before: string, after: string): string {
  if (action === 'limits-changed') return after;
  if (action === 'customer-set' && before === '' && after === '') return 'no change';
  return (before || after) && `${before || 'none'} → ${after || 'none'}`;
}
