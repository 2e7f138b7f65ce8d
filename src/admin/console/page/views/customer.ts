/** The page of one descriptor, with or without a customer record. */
import type { JSX } from 'preact';
import {
  describeInvalidDescriptor,
  formatDescriptor,
  parseDescriptor,
} from '../../../../core/rules/parse-descriptor.ts';
import type { Counter, GetCountersResponse } from '../../../../gen/weir/admin/v1/admin_pb.ts';
import type { GetCustomerResponse } from '../../../../gen/weir/admin/v1/customer_pb.ts';
import type { ListRejectionsResponse } from '../../../../gen/weir/admin/v1/rejection_pb.ts';
import { adminApi, customerApi, rejectionApi } from '../api.ts';
import { renderChangeButton } from '../changes/change-dialog.ts';
import {
  buildBlock,
  buildCredit,
  buildDelete,
  buildRecordChange,
  type DomainDescriptor,
} from '../changes/customer-changes.ts';
import { buildLift } from '../changes/lockout-changes.ts';
import {
  buildClear,
  buildLimitOverride,
  buildTemporaryBlock,
} from '../changes/override-changes.ts';
import {
  renderBadge,
  renderCard,
  renderClientLink,
  renderCode,
  renderEmpty,
  renderHeading,
  renderMeter,
  renderNote,
  renderPolled,
  renderTime,
  type ViewProps,
} from '../components/layout.ts';
import { renderTable } from '../components/table.ts';
import { type Content, el } from '../element.ts';
import {
  formatDateTime,
  formatNumber,
  getLimitName,
  groupDigits,
  isBlockingOverride,
} from '../format.ts';
import { type Polled, SLOW_REFRESH_MS, usePoll } from '../polling.ts';
import { formatLink } from '../route.ts';
import { useSession } from '../session.ts';
import { formatOwnLimits } from './customers.ts';
import { renderHistory } from './history.ts';
import { renderOverrides } from './overrides.ts';
import { addLatestRejection, renderRejections } from './rejections.ts';
import { describeVerdict } from './verdict.ts';

export function CustomerView({ params: { domain = '', descriptor = '' } }: ViewProps): JSX.Element {
  const { caller, canChange } = useSession();
  const entries = (parseDescriptor(descriptor)?.entries ?? []).map(({ key, value }) => ({
    key,
    value,
  }));
  const shownDescriptor = { domain, descriptor, entries };
  const usage = usePoll(
    (signal) => adminApi.getCounters({ target: { domain, entries } }, { signal }),
    [domain, descriptor],
  );
  const polledRecord = usePoll(
    (signal) => customerApi.getCustomer({ domain, descriptor }, { signal }),
    [domain, descriptor],
    SLOW_REFRESH_MS,
  );
  const rejections = usePoll(
    (signal) => rejectionApi.listRejections({ domain, descriptor }, { signal }),
    [domain, descriptor],
    SLOW_REFRESH_MS,
  );
  const record = polledRecord.data;
  const { hasCustomerStore } = caller;
  const { covered, hasOnlyCovered } = findCoveredCounters(usage.data, record);
  const heading = renderHeading(
    el('span.name', descriptor || 'Customer'),
    [
      'In ',
      el('a', { href: formatLink('limits', { domain }) }, domain),
      ' · ',
      el('a', { href: formatLink('live', { domain, descriptor }) }, 'Watch live'),
    ],
    renderActions(shownDescriptor, usage.data?.counters ?? [], record, hasCustomerStore),
  );
  if (entries.length === 0)
    return el('div.stack', heading, renderNote('bad', describeInvalidDescriptor(descriptor)));
  return el(
    'div.stack',
    heading,
    renderVerdict(usage, polledRecord, rejections),
    renderRejections(domain, rejections),
    el(
      `div.${hasCustomerStore ? 'columns.wide-first' : 'stack'}`,
      renderCard(
        'Usage',
        null,
        renderPolled(usage, ({ counters }) =>
          hasOnlyCovered
            ? renderCoveredCounters(covered)
            : renderCounters(shownDescriptor, counters, canChange),
        ),
      ),
      hasCustomerStore &&
        renderCard(
          'Record',
          record?.hasRecord === true &&
            renderChangeButton('Delete record', () => buildDelete(shownDescriptor), 'small'),
          renderPolled(polledRecord, renderRecord),
        ),
    ),
    !hasOnlyCovered && renderOtherLimits(covered),
    record !== undefined &&
      record.overrides.length > 0 &&
      renderCard('Overrides', null, renderOverrides(record.overrides, canChange)),
    record !== undefined &&
      renderCard(
        'History',
        el('a', { href: formatLink('history', { domain, descriptor }) }, 'All changes'),
        renderHistory(record.history, false),
      ),
    usage.data !== undefined &&
      el('details.card', el('summary', 'How the rule matched'), renderCode(usage.data.explanation)),
  );
}

function findCoveredCounters(usage?: GetCountersResponse, record?: GetCustomerResponse) {
  const covered = record?.coveredCounters ?? [];
  return { covered, hasOnlyCovered: covered.length > 0 && usage?.counters.length === 0 };
}

function renderOtherLimits(covered: readonly Counter[]): Content {
  return (
    covered.length > 0 &&
    renderCard('Other limits of this customer', null, renderCoveredCounters(covered))
  );
}

/** Waits for the record and the rejections, because either can overturn the verdict. */
function renderVerdict(
  { data: usage }: Polled<GetCountersResponse>,
  record: Polled<GetCustomerResponse>,
  rejections: Polled<ListRejectionsResponse>,
): Content {
  if (usage === undefined || (record.data ?? record.error) === undefined) return null;
  const current = describeVerdict(usage, record.data);
  if (current.tone === 'good' && (rejections.data ?? rejections.error) === undefined) return null;
  const { tone, title, text } = addLatestRejection(current, rejections.data);
  return el(`div.note.verdict.${tone}`, el('strong', title), el('p', text));
}

/** Dialogs preselect the first counter, and the operator usually wants the exhausted one. */
function sortExhaustedFirst(counters: readonly Counter[]): Counter[] {
  return counters.toSorted((a, b) => Number(b.isOver) - Number(a.isOver));
}

function renderActions(
  shownDescriptor: DomainDescriptor,
  counters: readonly Counter[],
  record: GetCustomerResponse | undefined,
  hasCustomerStore: boolean,
): Content {
  const limits = sortExhaustedFirst(counters).map((counter) => ({
    rule: counter.target?.rule ?? '',
    name: getLimitName(counter),
    allows: counter.allows,
  }));
  const blockingOverride = record?.overrides.find(
    (override) => isBlockingOverride(override) && override.target?.entries.length !== 0,
  );
  const hasLimits = limits.length + (record?.coveredCounters.length ?? 0) > 0;
  const isBlocked = record?.customer?.blocked === true;
  const renderBlockButton = (): Content => {
    if (isBlocked)
      return renderChangeButton('Unblock', () => buildBlock(shownDescriptor, false), 'primary');
    if (blockingOverride !== undefined)
      return renderChangeButton('Unblock', () => buildClear(blockingOverride));
    if (!hasLimits) return null;
    return renderChangeButton(
      'Block',
      () =>
        hasCustomerStore ? buildBlock(shownDescriptor, true) : buildTemporaryBlock(shownDescriptor),
      'caution',
    );
  };
  const isLockedOut = counters.some(({ blockedUntil }) => blockedUntil !== undefined);
  const { domain, descriptor } = shownDescriptor;
  return [
    isLockedOut &&
      renderChangeButton('Lift lockout', () => buildLift(domain, descriptor), 'primary'),
    limits.length > 0 &&
      renderChangeButton(
        'Override limit',
        () => buildLimitOverride(shownDescriptor, limits),
        isBlocked || isLockedOut ? '' : 'primary',
      ),
    hasLimits &&
      record !== undefined &&
      hasCustomerStore &&
      renderChangeButton('Change plan', () => buildRecordChange(shownDescriptor, record)),
    renderBlockButton(),
  ];
}

function renderCounters(
  shownDescriptor: DomainDescriptor,
  counters: readonly Counter[],
  canChange: boolean,
): JSX.Element {
  const renderButtons = (counter: Counter): Content => {
    const ordered = [counter, ...counters.filter((other) => other !== counter)];
    return el(
      'div.actions.end',
      renderChangeButton('Refund', () => buildCredit(shownDescriptor, ordered, 'credit'), 'small'),
      renderChangeButton('Reset', () => buildCredit(shownDescriptor, ordered, 'reset'), 'small'),
    );
  };
  return renderTable({
    rows: counters,
    empty: renderEmpty('No counters', 'This descriptor matches no limit.'),
    columns: [
      { title: 'Limit', render: renderName },
      { title: 'Used', render: renderUsage },
      { title: 'Resets', render: renderReset },
      canChange && { title: 'Actions', kind: 'buttons', render: renderButtons },
    ],
  });
}

function isPattern({ used, unknown }: Counter): boolean {
  return used === undefined && unknown === '';
}

function renderDescriptor(counter: Counter): Content {
  const { domain = '', entries = [] } = counter.target ?? {};
  const descriptor = formatDescriptor(entries);
  return isPattern(counter) ? descriptor : renderClientLink(domain, descriptor);
}

function renderCoveredCounters(counters: readonly Counter[]): JSX.Element {
  return renderTable({
    rows: counters,
    empty: null,
    columns: [
      { title: 'Descriptor', render: renderDescriptor },
      { title: 'Limit', render: renderName },
      {
        title: 'Used',
        render: (counter) => (isPattern(counter) ? 'Counted per value' : renderUsage(counter)),
      },
    ],
  });
}

function renderRecord(record: GetCustomerResponse): Content {
  const { customer, hasRecord, matchWarnings, notes } = record;
  const warnings = record.warnings.filter((warning) => !matchWarnings.includes(warning));
  if (!hasRecord || customer === undefined)
    return renderEmpty('No record', notes.join('; ') || 'The limits file applies to this client.');
  const facts: readonly (readonly [string, Content])[] = [
    ['Plan', customer.plan === '' ? 'None' : renderBadge(customer.plan, 'accent')],
    ['Own limits', formatOwnLimits(customer) || 'None'],
    ['Billing day', customer.billingDay || 'Default'],
    ['Status', customer.blocked ? renderBadge('Blocked', 'bad') : 'Active'],
  ];
  return [
    el(
      'dl',
      facts.map(([name, value]) => [el('dt', name), el('dd', value)]),
    ),
    warnings.map((warning) => renderNote('warning', warning)),
    notes.map((note) => renderNote('neutral', note)),
  ];
}

function renderName(counter: Counter): Content {
  return [
    el(
      'div.actions',
      el('strong', getLimitName(counter)),
      counter.isTrial && renderBadge('Shadow mode'),
      counter.fromRequest && renderBadge('From the request'),
    ),
    el('small.short', groupDigits(counter.allows)),
  ];
}

function renderUsage({ used, capacity, unknown, allows }: Counter): Content {
  if (used === undefined)
    return [renderBadge('Unknown', 'warning'), el('small.secondary', unknown)];
  if (allows === 'unlimited') return formatNumber(used);
  return [
    renderMeter(capacity === 0 ? 1 : used / capacity),
    el('small', `${formatNumber(used)} of ${formatNumber(capacity)}`),
  ];
}

function renderReset({ resetsAt, blockedUntil }: Counter): Content {
  const time = blockedUntil ?? resetsAt;
  return [
    renderTime(time, blockedUntil === undefined ? 'in %' : 'locked out for %'),
    time !== undefined && el('small.secondary', formatDateTime(time)),
  ];
}
