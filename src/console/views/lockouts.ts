/** Lists the clients that `block_for` has locked out. */
import type { JSX } from 'preact';
import { formatCount } from '../../core/format-count.ts';
import type { Lockout } from '../../gen/weir/admin/v1/lockout_pb.ts';
import { lockoutApi } from '../api.ts';
import { renderChangeButton } from '../changes/change-dialog.ts';
import { buildLift } from '../changes/lockout-changes.ts';
import {
  renderBadge,
  renderClientLink,
  renderDomainSwitch,
  renderEmpty,
  renderHeading,
  renderNoDomains,
  renderNote,
  renderPager,
  renderPolled,
  renderTime,
  type ViewProps,
} from '../components/layout.ts';
import { renderTable } from '../components/table.ts';
import { type Content, el } from '../element.ts';
import { formatDateTime, formatNumber } from '../format.ts';
import { usePages } from '../polling.ts';
import { useSession } from '../session.ts';

/** Each listing scans all keys in Redis. */
const SCAN_INTERVAL_MS = 60_000;

export function LockoutsView({ params }: ViewProps): JSX.Element {
  const { caller, canChange } = useSession();
  const domain = params.domain ?? caller.domains[0] ?? '';
  const pages = usePages(
    async (pageToken, signal) => {
      const { lockouts, skipped, nextPageToken } = await lockoutApi.listLockouts(
        { target: { domain }, pageToken },
        { signal },
      );
      // A null stands for a skipped lockout, so that their number survives when pages are combined.
      return { items: [...lockouts, ...Array<null>(skipped).fill(null)], nextPageToken };
    },
    [domain],
    SCAN_INTERVAL_MS,
  );
  if (domain === '') return renderNoDomains('Lockouts');
  const isOnlyPage = pages.showPrevious === null && pages.showNext === null;
  return el(
    'div.stack',
    renderHeading('Lockouts', 'Clients that are rejected for exceeding a limit with block_for.'),
    el(
      'div.card',
      el('div.toolbar', renderDomainSwitch('lockouts', caller.domains, domain)),
      renderPolled(pages, ({ items }) => renderLockouts(domain, items, { canChange, isOnlyPage })),
      renderPager(pages),
    ),
  );
}

const getKey = ({ descriptor, rule }: Lockout): string => `${descriptor} ${rule}`;

function renderLockouts(
  domain: string,
  items: readonly (Lockout | null)[],
  { canChange, isOnlyPage }: { canChange: boolean; isOnlyPage: boolean },
): Content {
  const lockouts = items.filter((item) => item !== null);
  const skipped = items.length - lockouts.length;
  const rows = [...new Map(lockouts.map((lockout) => [getKey(lockout), lockout])).values()];
  return [
    skipped > 0 &&
      renderNote(
        'warning',
        `Cannot list ${formatCount(skipped, 'lockout')} whose values are too long or are not UTF-8.`,
      ),
    renderTable({
      rows: rows.toSorted((a, b) => getKey(a).localeCompare(getKey(b), 'en', { numeric: true })),
      empty: isOnlyPage
        ? renderEmpty(
            `No lockouts in ${domain}`,
            'To see the clients that an operator blocked, open Customers.',
          )
        : renderEmpty('No lockouts on this page', 'Other pages may have some.'),
      columns: [
        {
          title: 'Client',
          render: ({ descriptor, displayName, isShadow }) => [
            renderClientLink(domain, descriptor),
            el('small', displayName),
            isShadow && renderBadge('Shadow mode'),
          ],
        },
        {
          title: 'Used',
          kind: 'short secondary',
          render: ({ used, capacity }) => `${formatNumber(used)} of ${formatNumber(capacity)}`,
        },
        {
          title: 'Ends',
          kind: 'short',
          render: ({ until }) => [
            renderTime(until, 'in %'),
            until !== undefined && el('small.secondary', formatDateTime(until)),
          ],
        },
        canChange && {
          title: 'Actions',
          kind: 'buttons',
          render: ({ descriptor, displayName }) =>
            renderChangeButton('Lift', () => buildLift(domain, descriptor, displayName), 'small'),
        },
      ],
    }),
  ];
}
