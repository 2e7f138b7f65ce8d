/** Lists the clients that `block_for` has locked out. */
import { timestampMs } from '@bufbuild/protobuf/wkt';
import { ConnectError } from '@connectrpc/connect';
import type { JSX } from 'preact';
import { formatCount } from '../../core/format-count.ts';
import type { Lockout } from '../../gen/weir/admin/v1/lockout_pb.ts';
import { describeError, lockoutApi } from '../api.ts';
import { renderChangeButton } from '../changes/change-dialog.ts';
import { buildLift } from '../changes/lockout-changes.ts';
import {
  renderBadge,
  renderClientLink,
  renderDeadline,
  renderDomainSelect,
  renderEmpty,
  renderFilter,
  renderHeading,
  renderNoDomains,
  renderNote,
  renderPolled,
  type ViewProps,
} from '../components/layout.ts';
import { renderPager, renderRefresh } from '../components/list-controls.ts';
import { renderTable } from '../components/table.ts';
import { type Content, el } from '../element.ts';
import { formatDateTime, formatNumber, formatTimeLeft, toSentence } from '../format.ts';
import { isTransient, type Page, useDebounced, usePages } from '../polling.ts';
import { type Params, replaceRoute } from '../route.ts';
import { splitDomain, stripPort } from '../search/query.ts';
import { useSession } from '../session.ts';

/** Listing one domain scans all keys in Redis, so a list of several domains is refreshed less often. */
const SCAN_INTERVAL_MS = 60_000;
const FILTER_PAUSE_MS = 700;

type Row = Lockout & { readonly domain: string };
/** Problems are items, so that they survive when pages are combined. A null stands for a lockout that the API skipped. */
type Item = Row | string | null;

export function LockoutsView({ params }: ViewProps): JSX.Element {
  const { caller, canChange } = useSession();
  const filter = useDebounced(params.search?.trim() ?? '', FILTER_PAUSE_MS);
  const { domain: named, text: search } = splitDomain(filter, caller.domains);
  const domain = named || (params.domain ?? '');
  const domains = domain === '' ? caller.domains : [domain];
  const pages = usePages(
    (pageToken, signal) => listLockouts(domains, search, pageToken, signal),
    [domains, search],
    SCAN_INTERVAL_MS * Math.max(1, domains.length),
  );
  if (domains.length === 0) return renderNoDomains('Lockouts');
  const update = (changed: Params): void => replaceRoute('lockouts', { ...params, ...changed });
  const isOnlyPage = pages.showPrevious === null && pages.showNext === null;
  const isComplete = pages.data?.items.length === 0;
  const empty = isOnlyPage
    ? renderEmpty(
        `No ${search === '' ? '' : 'matching '}lockouts ${isComplete ? `in ${domain || 'any domain'}` : 'among those that could be read'}`,
        'To see the clients that an operator blocked, open Customers or Overrides.',
      )
    : renderEmpty('No lockouts on this page', 'Other pages may have some.');
  return el(
    'div.stack',
    renderHeading('Lockouts', 'Clients that are rejected for exceeding a limit with block_for.'),
    el(
      'div.card',
      el(
        'div.toolbar',
        renderDomainSelect(['', ...caller.domains], domain, (name) =>
          update({ domain: name, search }),
        ),
        renderFilter('Filter lockouts', params.search ?? '', (text) => update({ search: text })),
        renderRefresh(pages),
      ),
      renderPolled(pages, ({ items }) => renderLockouts(items, empty, canChange)),
      renderPager(pages),
    ),
  );
}

/** The API lists one domain at a time. The page token is `INDEX:TOKEN`, with the domain's index and the API's token. */
async function listLockouts(
  domains: readonly string[],
  search: string,
  token: string,
  signal: AbortSignal,
): Promise<Page<Item>> {
  const [, position = '0', pageToken = ''] = /^(\d+):(.*)$/s.exec(token) ?? [];
  const index = Number(position);
  const domain = domains[index];
  if (domain === undefined) return { items: [], nextPageToken: '' };
  const nextDomain = index + 1 < domains.length ? `${index + 1}:` : '';
  try {
    const page = await lockoutApi.listLockouts({ target: { domain }, pageToken }, { signal });
    const needle = stripPort(search).toLowerCase();
    const rows = page.lockouts
      .filter(({ descriptor, displayName }) =>
        `${descriptor}\n${displayName}`.toLowerCase().includes(needle),
      )
      .map((lockout) => ({ ...lockout, domain }));
    return {
      items: [...rows, ...Array<null>(page.skipped).fill(null)],
      nextPageToken: page.nextPageToken ? `${index}:${page.nextPageToken}` : nextDomain,
    };
  } catch (error) {
    // One domain, such as one with local counters, must not hide the others.
    if (domains.length === 1 || isTransient(ConnectError.from(error))) throw error;
    return { items: [toSentence(describeError(error))], nextPageToken: nextDomain };
  }
}

const getKey = ({ domain, descriptor, rule }: Row): string => `${domain} ${descriptor} ${rule}`;

/** A client who retries after the lockout, but while its counter is exhausted, is locked out again. */
function renderWait({ until, retryAt = until }: Row): Content {
  if (until === undefined || retryAt === undefined) return '–';
  const isLonger = timestampMs(retryAt) > timestampMs(until);
  return [
    el('div.short', renderDeadline(retryAt, 'in %', 'now')),
    isLonger
      ? el('small', renderDeadline(until, 'Lockout ends in %', 'Lockout ended'))
      : el('small.secondary.short', formatDateTime(until)),
  ];
}

function renderLockouts(items: readonly Item[], empty: Content, canChange: boolean): Content {
  const lockouts = items.filter((item) => item !== null && typeof item !== 'string');
  const skipped = items.filter((item) => item === null).length;
  const rows = [...new Map(lockouts.map((lockout) => [getKey(lockout), lockout])).values()];
  return [
    skipped > 0 &&
      renderNote(
        'warning',
        `Cannot list ${formatCount(skipped, 'lockout')} whose values are too long or are not UTF-8.`,
      ),
    items.map((item) => typeof item === 'string' && renderNote('warning', item)),
    renderTable({
      rows: rows.toSorted((a, b) => getKey(a).localeCompare(getKey(b), 'en', { numeric: true })),
      empty,
      columns: [
        {
          title: 'Client',
          render: ({ domain, descriptor, displayName, isShadow }) => [
            renderClientLink(domain, descriptor),
            el('small', `${domain} · ${displayName}`),
            isShadow && renderBadge('Shadow mode'),
          ],
        },
        {
          title: 'Used',
          kind: 'short secondary',
          render: ({ used, capacity }) => `${formatNumber(used)} of ${formatNumber(capacity)}`,
        },
        { title: 'Can retry', render: renderWait },
        canChange && {
          title: 'Actions',
          kind: 'buttons',
          render: ({ domain, descriptor, displayName, until }) =>
            until !== undefined &&
            formatTimeLeft(until) !== null &&
            renderChangeButton('Lift', () => buildLift(domain, descriptor, displayName), 'small'),
        },
      ],
    }),
  ];
}
