import type { JSX } from 'preact';
import type { HistoryEntry } from '../../gen/weir/admin/v1/customer_pb.ts';
import { customerApi } from '../api.ts';
import { renderChangeButton } from '../changes/change-dialog.ts';
import { buildUndo } from '../changes/customer-changes.ts';
import {
  renderClientLink,
  renderDomainSwitch,
  renderEmpty,
  renderHeading,
  renderPolled,
  renderTime,
  renderUnknownDomain,
  type ViewProps,
} from '../components/layout.ts';
import { renderPager, renderRefresh } from '../components/list-controls.ts';
import { renderTable } from '../components/table.ts';
import { type Content, el } from '../element.ts';
import { formatDateTime, formatImportCounts, formatRecord, localizeTimes } from '../format.ts';
import { SLOW_REFRESH_MS, usePages } from '../polling.ts';
import { formatLink } from '../route.ts';
import { useSession } from '../session.ts';

const ACTION_TITLES: Readonly<Record<string, string>> = {
  'customer-set': 'Customer updated',
  'customer-deleted': 'Record deleted',
  'customers-imported': 'Customers imported',
  'customer-merged': 'Conflict resolved',
  'redis-restored': 'Redis restored',
  'limits-changed': 'Limits changed',
  'override-set': 'Override set',
  'override-cleared': 'Override cleared',
  'lockout-lifted': 'Lockout lifted',
  'counter-reset': 'Usage reset',
  'counter-refunded': 'Hits refunded',
};

export function HistoryView({ params: { domain = '', descriptor = '' } }: ViewProps): JSX.Element {
  const { caller } = useSession();
  const pages = usePages(
    async (pageToken, signal) => {
      const { entries, nextPageToken } = await customerApi.listHistory(
        { domain, descriptor, pageToken },
        { signal },
      );
      return { items: entries, nextPageToken };
    },
    [domain, descriptor],
    // A listing filtered by domain or by the token's permissions is not polled: each call may scan the whole history.
    domain === '' && !caller.isRestricted ? SLOW_REFRESH_MS : null,
  );
  return el(
    'div.stack',
    renderHeading('History', 'Who changed what, and why.'),
    el(
      'div.card',
      el(
        'div.toolbar',
        renderDomainSwitch('history', ['', ...caller.domains], domain),
        descriptor !== '' && [
          el('span.name', descriptor),
          el('a', { href: formatLink('history', { domain }) }, 'Show all'),
        ],
        renderRefresh(pages),
      ),
      renderPolled(
        pages,
        ({ items }) =>
          renderUnknownDomain(caller.domains, domain, items) ?? renderHistory(items, true),
      ),
      renderPager(pages),
    ),
  );
}

export function renderHistory(entries: readonly HistoryEntry[], showsTarget: boolean): JSX.Element {
  const renderChange = (entry: HistoryEntry): Content => [
    el('strong', describeAction(entry)),
    showsTarget && el('div.phone', renderTarget(entry)),
    el('small', localizeTimes(describeDifference(entry))),
    entry.diff.map((line) => el('small', el('code', line))),
    !showsTarget &&
      entry.counts !== undefined &&
      el('small', 'It is unknown whether this import changed this customer.'),
    entry.undoId !== '' && renderChangeButton('Undo import', () => buildUndo(entry), 'small'),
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
        render: ({ at, by, reason }) => [
          by,
          el('small', reason),
          el('small.phone', renderTime(at, '% ago')),
        ],
      },
    ],
  });
}

function renderTarget({ domain, descriptor, ...entry }: HistoryEntry): Content {
  const rule = entry.displayName || entry.rule;
  if (descriptor !== '')
    return [
      renderClientLink(domain, descriptor),
      el('small', [domain, rule].filter(Boolean).join(' · ')),
    ];
  return [el('span.name', rule || domain), rule !== '' && el('small', domain)];
}

function describeAction({ action, wasBlocked, isBlocked }: HistoryEntry): string {
  if (action === 'customer-set' && wasBlocked !== isBlocked)
    return isBlocked ? 'Customer blocked' : 'Customer unblocked';
  return ACTION_TITLES[action] ?? action;
}

function describeDifference({ before, after, counts }: HistoryEntry): string {
  if (counts !== undefined) return formatImportCounts(counts);
  return before === ''
    ? formatRecord(after)
    : `${formatRecord(before)} → ${formatRecord(after) || 'none'}`;
}
