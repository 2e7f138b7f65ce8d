import { h, type JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { formatCount } from '../../core/format-count.ts';
import { getLimitName } from '../../core/rules/limit-name.ts';
import type { Counter } from '../../gen/weir/admin/v1/admin_pb.ts';
import type { Customer, GetCustomerSummaryResponse } from '../../gen/weir/admin/v1/customer_pb.ts';
import { customerApi, describeError } from '../api.ts';
import { type CustomerFilter, downloadCustomers } from '../changes/customer-file.ts';
import { ImportDialog } from '../changes/import-dialog.ts';
import {
  type Choices,
  renderBadge,
  renderClientLink,
  renderDomainSelect,
  renderEmpty,
  renderFilter,
  renderHeading,
  renderMeter,
  renderNoDomains,
  renderNote,
  renderPolled,
  renderSelect,
  renderStat,
  renderUnbroken,
  type ViewProps,
} from '../components/layout.ts';
import { renderPager, renderRefresh } from '../components/list-controls.ts';
import { renderTable } from '../components/table.ts';
import { type Content, el } from '../element.ts';
import { formatNumber, formatRecord, groupDigits } from '../format.ts';
import { useDebounced, usePages, usePoll } from '../polling.ts';
import { type Params, replaceRoute } from '../route.ts';
import { useSession } from '../session.ts';

const PAGE_SIZE = 50;
/** The interval is long, because any changed record makes the replica rescan the whole domain for the summary. */
const SUMMARY_REFRESH_MS = 200_000;
const PLAN_FILTER_PREFIX = 'plan:';
const SUBTITLE = 'Permanent settings for each customer: plan, own limits and block.';

export function CustomersView({ params }: ViewProps): JSX.Element {
  const { caller } = useSession();
  const domain = params.domain || (caller.domains[0] ?? '');
  if (domain === '') return renderNoDomains('Customers');
  if (caller.hasCustomerStore) return h(CustomerList, { domain, params });
  const advice =
    'Redis is not configured for this replica, or is behind a proxy. You can still search for a client above to see its usage or to override its limit.';
  return el(
    'div.stack',
    renderHeading('Customers', SUBTITLE),
    el('div.card', renderEmpty('Customer records need Redis', advice)),
  );
}

/** The list does not poll, because each page reads up to a million records. */
function CustomerList({ domain, params }: { domain: string; params: Params }): JSX.Element {
  const { caller, canChange, showDialog } = useSession();
  const { only = '' } = params;
  const search = useDebounced(params.search?.trim() ?? '');
  const polledSummary = usePoll(
    (signal) => customerApi.getCustomerSummary({ domain }, { signal }),
    [domain],
    SUMMARY_REFRESH_MS,
  );
  const summary = polledSummary.data;
  const filter = { domain, search, ...toFilter(only) };
  const pages = usePages(
    async (pageToken, signal) => {
      const request = { ...filter, pageToken, pageSize: PAGE_SIZE };
      const { customers, ...page } = await customerApi.listCustomers(
        { ...request, sorted: true, withUsage: true },
        { signal },
      );
      const usage = new Map(Object.entries(page.usage));
      const items = customers.map((customer) => ({
        ...customer,
        usage: usage.get(customer.descriptor),
      }));
      return { items, nextPageToken: page.nextPageToken };
    },
    [domain, search, only],
    null,
  );
  const refresh = (): void => {
    pages.refresh();
    polledSummary.refresh();
  };
  const download = useDownload({ ...filter, search: params.search?.trim() ?? '' });
  const update = (changed: Params): void =>
    replaceRoute('customers', { ...params, domain, ...changed });
  const empty = renderNoRecords(search !== '' || only !== '');
  return el(
    'div.stack',
    renderHeading(
      'Customers',
      SUBTITLE,
      el(
        'button',
        { type: 'button', 'aria-disabled': download.rows !== null, onClick: download.start },
        download.rows === null ? 'Export CSV' : `Exported ${formatNumber(download.rows)}…`,
      ),
      canChange &&
        el(
          'button.primary',
          { type: 'button', onClick: () => showDialog(h(ImportDialog, { domain })) },
          'Import CSV',
        ),
    ),
    download.failure !== null && renderNote('bad', `The export failed: ${download.failure}`),
    renderSummary(summary),
    el(
      'div.card',
      el(
        'div.toolbar',
        renderDomainSelect(caller.domains, domain, (selected) =>
          update({ domain: selected, only: '' }),
        ),
        renderFilter('Filter customers', params.search ?? '', (text) => update({ search: text })),
        renderSelect('Show', only, listFilters(summary), (selected) => update({ only: selected })),
        renderRefresh({ ...pages, refresh }),
      ),
      renderPolled(pages, ({ items }) => renderCustomers(items, empty)),
      renderPager(pages),
    ),
  );
}

function renderNoRecords(isFiltered: boolean): JSX.Element {
  return isFiltered
    ? renderEmpty(
        'No matching records',
        'To find a client that has no record, use the search at the top.',
      )
    : renderEmpty(
        'No customer records',
        'Import a CSV file, or search for a client above and change its plan.',
      );
}

function useDownload(filter: CustomerFilter): {
  rows: number | null;
  failure: string | null;
  start: () => void;
} {
  const { showChangeResult } = useSession();
  const [rows, setRows] = useState<number | null>(null);
  const [failure, setFailure] = useState<string | null>(null);
  const [unmountController] = useState(() => new AbortController());
  useEffect(() => () => unmountController.abort(), []);
  const download = async (): Promise<void> => {
    setRows(0);
    setFailure(null);
    try {
      const count = await downloadCustomers(filter, {
        signal: unmountController.signal,
        report: setRows,
      });
      showChangeResult({ title: `Exported ${formatCount(count, 'customer')}`, lines: [] });
    } catch (error) {
      setFailure(describeError(error));
    }
    setRows(null);
  };
  return { rows, failure, start: () => void (rows === null && download()) };
}

function toFilter(only: string): Omit<CustomerFilter, 'domain' | 'search'> {
  if (only.startsWith(PLAN_FILTER_PREFIX)) return { plan: only.slice(PLAN_FILTER_PREFIX.length) };
  if (only === 'blocked') return { blocked: true };
  return only === 'orphaned' ? { orphaned: true } : {};
}

function listFilters(summary: GetCustomerSummaryResponse | undefined): Choices {
  const plans = (summary?.plans ?? []).map(
    ({ plan, customers }) =>
      [PLAN_FILTER_PREFIX + plan, `${plan || 'No plan'} (${formatNumber(customers)})`] as const,
  );
  return [['', 'All customers'], ['blocked', 'Blocked'], ['orphaned', 'Without effect'], ...plans];
}

function renderSummary(summary: GetCustomerSummaryResponse | undefined): JSX.Element {
  const used = summary?.plans.filter(({ plan }) => summary.definedPlans.includes(plan));
  return el(
    'div.stats',
    renderStat('Customers', formatKnownCount(summary?.customers), 'With a record in this domain'),
    renderStat(
      'Plans',
      formatKnownCount(summary?.definedPlans.length),
      used?.[0] === undefined
        ? 'Defined in the limits file'
        : `${used.length} in use. Largest: ${used[0].plan}`,
    ),
    renderStat('Blocked', formatKnownCount(summary?.blocked), 'Every request is rejected'),
    renderStat(
      'Without effect',
      formatKnownCount(summary?.orphaned),
      'Plan or limit no longer exists',
    ),
  );
}

/** Shows the plan that applies now, and the one that follows. */
export function renderPlan({ currentPlan, nextPlan }: Customer, none: string): Content {
  const badge = currentPlan === '' ? none : renderBadge(currentPlan, 'accent');
  return nextPlan === undefined ? badge : [badge, ' then ', renderUnbroken(nextPlan || 'no plan')];
}

export function renderOwnLimits({ limits }: Customer, none: string): Content {
  if (limits.length === 0) return none;
  return limits.map(({ name, amount }) =>
    el('div', renderUnbroken(name), ' ', el('span.amount', formatRecord(amount))),
  );
}

function renderUsage(counter: Counter | undefined): Content {
  if (counter === undefined || counter.isBlocked) return '–';
  const { used, capacity, allows, isUnlimited } = counter;
  if (used === undefined) return renderBadge('Unknown', 'warning');
  const amount = isUnlimited
    ? `${formatNumber(used)} used`
    : `${formatNumber(used)} of ${groupDigits(allows)}`;
  return [
    isUnlimited ? 'Unlimited' : renderMeter(capacity === 0 ? 1 : used / capacity),
    el('small.secondary', `${getLimitName(counter)}: ${amount}`),
  ];
}

function renderCustomers(
  customers: readonly (Customer & { readonly usage: Counter | undefined })[],
  empty: Content,
): JSX.Element {
  return renderTable({
    rows: customers,
    empty,
    columns: [
      {
        title: 'Customer',
        render: ({ domain, descriptor, blocked }) => [
          renderClientLink(domain, descriptor),
          blocked && el('div.phone', renderBadge('Blocked', 'bad')),
        ],
      },
      {
        title: 'Plan',
        render: (customer) => [
          renderPlan(customer, '–'),
          customer.datedValues.map(({ summary }) => el('small.secondary', formatRecord(summary))),
        ],
      },
      { title: 'Usage', render: ({ usage }) => renderUsage(usage) },
      {
        title: 'Own limits',
        kind: 'secondary',
        render: (customer) => renderOwnLimits(customer, '–'),
      },
      {
        title: 'Billing day',
        kind: 'short secondary',
        render: ({ billingDay }) => billingDay || '–',
      },
      {
        title: 'Status',
        kind: 'short secondary',
        render: ({ blocked }) =>
          blocked ? renderBadge('Blocked', 'bad') : el('span.muted', 'Active'),
      },
    ],
  });
}

function formatKnownCount(count: number | undefined): string {
  return count === undefined ? '–' : formatNumber(count);
}
