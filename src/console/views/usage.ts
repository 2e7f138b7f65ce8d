/** The console's `weir usage`. */
import { h, type JSX } from 'preact';
import { useMemo, useRef, useState } from 'preact/hooks';
import { formatCount } from '../../core/format-count.ts';
import { UNLIMITED } from '../../core/rules/limit.ts';
import { explainUsageNote } from '../../core/usage-notes.ts';
import { quoteForShell } from '../../core/visible-text.ts';
import {
  formatPeriodTime,
  listRowMarks,
  type UsageSummary,
} from '../../customers/csv/usage-table.ts';
import type { Rule } from '../../gen/weir/admin/v1/rule_pb.ts';
import type { Usage } from '../../gen/weir/admin/v1/usage_pb.ts';
import { ruleApi } from '../api.ts';
import { saveCsv } from '../changes/customer-file.ts';
import {
  type Choices,
  renderBadge,
  renderCard,
  renderCode,
  renderCustomerLink,
  renderDomainSwitch,
  renderEmpty,
  renderFilter,
  renderHeading,
  renderNoDomains,
  renderNote,
  renderPolled,
  renderSelect,
  type ViewProps,
} from '../components/layout.ts';
import { renderRefresh } from '../components/list-controls.ts';
import { type Column, renderTable } from '../components/table.ts';
import { type Content, el } from '../element.ts';
import { formatNumber } from '../format.ts';
import { type Polled, type Refreshable, usePoll } from '../polling.ts';
import { type Params, replaceRoute } from '../route.ts';
import { useSession } from '../session.ts';
import { filterUsage, loadUsage, type UsageListing, type UsageQuery } from '../usage-listing.ts';

/** The selection offers this many limits. The URL can name any other. */
const LIMITS_MAX = 200;
const ROWS_SHOWN_MAX = 100;
const MONTHS_MAX = 101;
const MONTH_SECONDS = 30 * 86_400;
const MONTH = new Intl.DateTimeFormat('en-US', { month: 'long', year: 'numeric', timeZone: 'UTC' });

/** The view does not poll, because a listing scans all of Redis. */
export function UsageView({ params }: ViewProps): JSX.Element {
  const { caller } = useSession();
  const domain = params.domain || (caller.domains[0] ?? '');
  const limits = usePoll((signal) => listLimits(domain, signal), [domain], null);
  const limit = params.limit || ([...(limits.data?.keys() ?? [])][0] ?? '');
  const period = params.period || 'current';
  const { search = '' } = params;
  const { listing, loadedRows, save } = useListing({ domain, limit, period }, search);
  if (domain === '') return renderNoDomains('Usage');
  const update = (changed: Params): void =>
    replaceRoute('usage', { ...params, domain, ...changed });
  const complete = listing.error === undefined ? listing.data : undefined;
  const command = `weir usage ${quoteForShell(domain)} --limit ${quoteForShell(limit)} --period ${quoteForShell(period)} --format csv`;
  return el(
    'div.stack',
    renderHeading(
      'Usage',
      'What each customer used in a period.',
      el(
        'button.primary',
        {
          type: 'button',
          disabled: complete === undefined,
          'aria-disabled': listing.isRefreshing,
          onClick: save,
        },
        'Export CSV',
      ),
    ),
    el(
      'div.card',
      el(
        'div.toolbar',
        renderDomainSwitch('usage', caller.domains, domain),
        limit !== '' && renderSelectors(limits.data, { limit, period, search }, update),
        limit !== '' &&
          renderRefresh(listing, `${formatCount(listing.data?.rows.length ?? 0, 'row')}, read`),
      ),
      complete !== undefined && renderNotes(complete.summary),
      limit === ''
        ? renderPolled(limits, () =>
            renderEmpty('No limit records usage', 'Add keep_periods to a fixed-window limit.'),
          )
        : renderListing(listing, loadedRows, { domain, search }),
    ),
    limit !== '' && renderCard('Export all rows with the CLI', null, renderCode([command])),
  );
}

/** `save` reads the listing again, so that the file and the notes on the page are both from that moment. */
function useListing(
  query: UsageQuery,
  search: string,
): { listing: Refreshable<UsageListing | undefined>; loadedRows: number; save: () => void } {
  const [loadedRows, report] = useState(0);
  const isSaveDue = useRef(false);
  const listing = usePoll(
    async (signal) => {
      const saves = isSaveDue.current;
      isSaveDue.current = false;
      report(0);
      if (query.limit === '') return undefined;
      const loaded = await loadUsage(query, { signal, report });
      const name = `${query.domain}-${query.limit}-${query.period}`;
      if (saves) saveCsv(name, search.trim() !== '', loaded.formatCsvParts(search));
      return loaded;
    },
    [query],
    null,
  );
  const save = (): void => {
    isSaveDue.current = true;
    listing.refresh();
  };
  return { listing, loadedRows, save };
}

/** Returns the limits by the name that selects them. Those that keep the most periods come first. */
async function listLimits(domain: string, signal: AbortSignal): Promise<Map<string, Rule>> {
  if (domain === '') return new Map();
  const { rules } = await ruleApi.listRules(
    { domain, hasUsage: true, pageSize: LIMITS_MAX },
    { signal },
  );
  rules.sort((a, b) => b.keptPeriods - a.keptPeriods);
  return new Map(rules.map((rule) => [rule.displayName, rule]));
}

function renderSelectors(
  limits: ReadonlyMap<string, Rule> | undefined,
  { limit, period, search }: Readonly<Record<'limit' | 'period' | 'search', string>>,
  update: (changed: Params) => void,
): Content {
  const names = [...new Set([...(limits?.keys() ?? []), limit])].map(
    (name) => [name, name] as const,
  );
  const periods = listPeriods(limits?.get(limit), period);
  return [
    renderSelect('Limit', limit, names, (selected) => update({ limit: selected, period: '' })),
    renderSelect('Period', period, periods, (selected) => update({ period: selected })),
    renderFilter('Filter customers', search, (text) => update({ search: text })),
  ];
}

/** Lists `selected` even if the limit does not keep it, so that the selection always matches the URL. */
function listPeriods(rule: Rule | undefined, selected: string): Choices {
  const { keptPeriods = 0, windowSeconds = 0 } = rule ?? {};
  const choices = new Map([['current', 'Current period']]);
  if (keptPeriods > 0) choices.set('previous', 'Previous period');
  for (let ago = 2; ago <= keptPeriods; ago += 1) choices.set(String(ago), `${ago} periods ago`);
  const months =
    keptPeriods === 0
      ? 0
      : Math.min(MONTHS_MAX, Math.round((keptPeriods * windowSeconds) / MONTH_SECONDS) + 1);
  const now = new Date();
  for (let ago = 0; ago < months; ago += 1) {
    const start = new Date(Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - ago));
    choices.set(start.toISOString().slice(0, 7), `Starting in ${MONTH.format(start)}`);
  }
  return [...choices.set(selected, choices.get(selected) ?? selected)];
}

function renderNotes(summary: UsageSummary): Content {
  const { skipped } = summary;
  const lines = summary
    .listNotes()
    .map((note) =>
      el('p', el('code', note), ` (${summary.formatExtent(note)}): ${explainUsageNote(note)}.`),
    );
  if (skipped > 0)
    lines.push(
      el(
        'p',
        `Skipped ${formatCount(skipped, 'counter')} with a value that is too long or is not UTF-8.`,
      ),
    );
  return (
    lines.length > 0 &&
    renderNote('warning', el('strong', 'Read these notes before you bill'), lines)
  );
}

function renderListing(
  listing: Polled<UsageListing | undefined>,
  loadedRows: number,
  props: { domain: string; search: string },
): Content {
  if (listing.data === undefined && listing.error === undefined && loadedRows > 0)
    return el('div.empty', `Loaded ${formatCount(loadedRows, 'row')}…`);
  return renderPolled(listing, (data) => data && h(UsageTable, { rows: data.rows, ...props }));
}

function UsageTable({
  rows,
  domain,
  search,
}: {
  rows: readonly Usage[];
  domain: string;
  search: string;
}): Content {
  const matches = useMemo(() => filterUsage(rows, search), [rows, search]);
  const shown = matches.slice(0, ROWS_SHOWN_MAX);
  // The API omits the counts that do not apply to a limit or period.
  const buildColumn = (
    title: string,
    field: 'used' | 'allowed' | 'rejected' | 'refunded',
    kind: string,
  ): Column<Usage> | false =>
    shown.some((row) => row[field] !== undefined) && {
      title,
      kind,
      render: ({ [field]: count }) => (count === undefined ? '–' : formatNumber(count)),
    };
  const isRecorded = shown.some(({ allowed }) => allowed !== undefined);
  return [
    renderTable({
      rows: shown,
      empty:
        rows.length === 0
          ? renderEmpty(
              'No usage in this period',
              'No request was counted, or the period was before you set keep_periods.',
            )
          : renderEmpty('No matching customers', 'The filter searches descriptors.'),
      columns: [
        {
          title: 'Customer',
          render: (row) => [
            el(
              'div.actions',
              renderCustomerLink(domain, row.descriptor),
              listRowMarks(row).map((note) => renderBadge(note, 'warning')),
            ),
            el('small.phone', formatPeriod(row)),
          ],
        },
        {
          title: 'Plan',
          kind: 'short secondary',
          render: ({ plan }) => (plan === '' ? '–' : renderBadge(plan, 'accent')),
        },
        { title: 'Period (UTC)', kind: 'secondary', render: formatPeriod },
        buildColumn('Used', 'used', isRecorded ? 'number secondary' : 'number'),
        buildColumn('Allowed', 'allowed', 'number'),
        buildColumn('Rejected', 'rejected', 'number'),
        buildColumn('Refunded', 'refunded', 'number secondary'),
        {
          title: 'Limit',
          kind: 'number secondary',
          render: ({ limit }) => (limit === UNLIMITED ? 'Unlimited' : formatNumber(limit)),
        },
      ],
    }),
    matches.length > shown.length &&
      el(
        'div.pager.muted',
        `Showing the ${shown.length} largest of ${formatNumber(matches.length)} rows. The export has all of them.`,
      ),
  ];
}

function formatPeriod({ periodStart, periodEnd }: Usage): Content {
  const [start, end] = [periodStart, periodEnd].map((time) =>
    el(
      'span.short',
      formatPeriodTime(time)
        .replace(/(?:T00:00:00|:00)?Z/, '')
        .replace('T', ' '),
    ),
  );
  return [start, ' to ', end];
}
