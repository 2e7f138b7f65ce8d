import type { JSX } from 'preact';
import type { HistoryEntry } from '../../gen/weir/admin/v1/customer_pb.ts';
import { customerApi } from '../api.ts';
import { renderChangeButton } from '../changes/change-dialog.ts';
import { buildUndo, formatUndoLabel } from '../changes/customer-changes.ts';
import {
  renderDomainSelect,
  renderEmpty,
  renderFilter,
  renderHeading,
  renderPolled,
  renderTargetLink,
  renderTime,
  renderUnknownDomain,
  type ViewProps,
} from '../components/layout.ts';
import { renderPager, renderRefresh } from '../components/list-controls.ts';
import { renderTable } from '../components/table.ts';
import { type Content, el } from '../element.ts';
import { formatDateTime, formatImportCounts, formatRecord, localizeTimes } from '../format.ts';
import { SLOW_REFRESH_MS, useDebounced, usePages } from '../polling.ts';
import { formatLink, replaceRoute } from '../route.ts';
import { useSession } from '../session.ts';

/** Each search can scan the whole history, so the filter waits for a pause in typing. */
const FILTER_PAUSE_MS = 500;

export function HistoryView({ params }: ViewProps): JSX.Element {
  const { caller } = useSession();
  const { domain = '', descriptor = '' } = params;
  const search = useDebounced(params.search?.trim() ?? '', FILTER_PAUSE_MS);
  const pages = usePages(
    async (pageToken, signal) => {
      const { entries, nextPageToken } = await customerApi.listHistory(
        { domain, descriptor, search, pageToken },
        { signal },
      );
      return { items: entries, nextPageToken };
    },
    [domain, descriptor, search],
    // A listing filtered by domain, by text or by the token's permissions is not polled: each call may scan the whole history.
    domain === '' && search === '' && !caller.isRestricted ? SLOW_REFRESH_MS : null,
  );
  return el(
    'div.stack',
    renderHeading('History', 'Who changed what, and why.'),
    el(
      'div.card',
      el(
        'div.toolbar',
        renderDomainSelect(['', ...caller.domains], domain, (name) =>
          replaceRoute('history', { domain: name, search: params.search ?? '' }),
        ),
        renderFilter('Filter by limit, author or text', params.search ?? '', (text) =>
          replaceRoute('history', { ...params, search: text }),
        ),
        descriptor !== '' && [
          el('span.name', descriptor),
          el('a', { href: formatLink('history', { domain }) }, 'Show all'),
        ],
        renderRefresh(pages),
      ),
      renderPolled(
        pages,
        ({ items }) =>
          renderUnknownDomain(caller.domains, domain, items) ??
          (items.length === 0 && search !== ''
            ? renderEmpty(
                'No matching changes',
                'The filter searches titles, targets, changes, authors and reasons.',
              )
            : renderHistory(items, true)),
      ),
      renderPager(pages),
    ),
  );
}

export function renderHistory(entries: readonly HistoryEntry[], showsTarget: boolean): JSX.Element {
  const undoneIds = findUndoneIds(entries);
  const renderChange = (entry: HistoryEntry): Content => [
    el('strong', entry.title || entry.action),
    entry.at !== undefined && el('small.phone', formatDateTime(entry.at)),
    showsTarget && el('div.phone', renderTarget(entry)),
    el('small', localizeTimes(describeDifference(entry))),
    entry.diff.map((line) => el('small', el('code', line))),
    !showsTarget &&
      entry.counts !== undefined &&
      el('small', 'It is unknown whether this import changed this customer.'),
    undoneIds.has(entry.undoId)
      ? el('small', 'Undone')
      : entry.undoId !== '' &&
        renderChangeButton(formatUndoLabel(entry), () => buildUndo(entry), 'small'),
  ];
  return renderTable({
    rows: entries,
    empty: renderEmpty(
      'No changes yet',
      'Changes to limits, customers, overrides and counters appear here.',
    ),
    columns: [
      {
        title: 'When',
        kind: 'short secondary',
        render: ({ at }) => [
          renderTime(at, '% ago'),
          at !== undefined && el('small', formatDateTime(at)),
        ],
      },
      { title: 'Change', render: renderChange },
      showsTarget && { title: 'Target', kind: 'secondary', render: renderTarget },
      {
        title: 'Author and reason',
        render: ({ by, reason }) => [el('span.name', by), el('small', reason)],
      },
    ],
  });
}

function renderTarget({ domain, descriptor, ...entry }: HistoryEntry): Content {
  const rule = entry.displayName || entry.rule;
  if (descriptor !== '')
    return [
      renderTargetLink(domain, descriptor),
      el('small', [domain, rule].filter(Boolean).join(' · ')),
    ];
  return [el('span.name', rule || domain), rule !== '' && el('small', domain)];
}

/** An import that a listed entry has undone offers no second undo, unless that undo was itself undone. */
function findUndoneIds(entries: readonly HistoryEntry[]): Set<string> {
  const undone = new Set<string>();
  for (const { undoId, undoneId } of entries)
    if (undoneId !== '' && !undone.has(undoId)) undone.add(undoneId);
  return undone;
}

function describeDifference({ before, after, counts }: HistoryEntry): string {
  if (counts !== undefined) return formatImportCounts(counts);
  return before === ''
    ? formatRecord(after)
    : `${formatRecord(before)} → ${formatRecord(after) || 'none'}`;
}
