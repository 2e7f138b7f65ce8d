/** The buttons at the top of a client's page. What they preselect follows the API's verdict. */

import { formatTarget, getLimitName } from '../../core/rules/limit-name.ts';
import { parseWideNetwork } from '../../core/rules/networks.ts';
import { findAnyKeyValue, formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type {
  Counter,
  GetCountersResponse,
  NextRequest,
  Override,
} from '../../gen/weir/admin/v1/admin_pb.ts';
import type { GetCustomerResponse } from '../../gen/weir/admin/v1/customer_pb.ts';
import type { Change } from '../changes/change.ts';
import { renderChangeButton } from '../changes/change-dialog.ts';
import {
  buildBlock,
  buildRecordChange,
  type DomainDescriptor,
  toDomainDescriptor,
} from '../changes/customer-changes.ts';
import { buildDatedPlan, buildTopUp, buildTrial } from '../changes/dated-changes.ts';
import { addIdleWarning } from '../changes/idle-warnings.ts';
import { buildLift } from '../changes/lockout-changes.ts';
import {
  buildClear,
  buildLimitOverride,
  buildRaiseOfSeveral,
  buildTemporaryBlock,
  buildValueBlock,
  type LimitChoice,
} from '../changes/override-changes.ts';
import type { Content } from '../element.ts';
import { isBlockingOverride } from '../format.ts';
import type { Polled } from '../polling.ts';
import { selectNextRequest } from './verdict.ts';

/** One dialog raises at most this many limits, because each takes a call. */
const RAISES_MAX = 10;

/** The customer that plans, top-ups and blocks apply to. */
export interface Owner {
  readonly target: DomainDescriptor;
  readonly polled: Polled<GetCustomerResponse | undefined>;
  /** The page shows only one of the customer's longer descriptors. */
  readonly isMeterPage: boolean;
  /** The decisions for the whole customer. Empty unless `isMeterPage`. */
  readonly nextRequests: readonly NextRequest[];
}

interface Client {
  readonly shown: DomainDescriptor;
  readonly usage: GetCountersResponse | undefined;
  /** The counters of longer descriptors. */
  readonly others: readonly Counter[];
  readonly record: GetCustomerResponse | undefined;
  /** Null if there is no store for customer records. */
  readonly owner: Owner | null;
  /** Nothing shows that requests have this descriptor. */
  readonly isIdle: boolean;
}

export function renderClientActions(client: Client): Content {
  const { usage, others, owner } = client;
  const next = selectNextRequest(usage?.nextRequests ?? []);
  const counters = [...(usage?.counters ?? []), ...others.filter((other) => !isPattern(other))];
  return [
    renderLimitActions(client, sortDecidingFirst(counters, next), next),
    owner !== null && renderPlanActions(owner, next),
    renderBlockActions(client),
  ];
}

/** Whether the counter stands for many values, such as `model=*`. */
export function isPattern({ used, unknown }: Counter): boolean {
  return used === undefined && unknown === '';
}

export function locateCounter({ target }: Counter): DomainDescriptor {
  return toDomainDescriptor(target?.domain ?? '', formatDescriptor(target?.entries ?? []));
}

export function toLimitChoice(counter: Counter): LimitChoice {
  const { domain, entries } = locateCounter(counter);
  const { target, allows, suggestedLimit: suggested } = counter;
  const rule = target?.rule ?? '';
  return { domain, entries, rule, name: getLimitName(counter), allows, suggested };
}

/** Dialogs preselect the first counter. */
function sortDecidingFirst(counters: readonly Counter[], next: NextRequest | undefined): Counter[] {
  const rule = next?.outcome === 'rejected' ? next.rule : null;
  const decides = ({ target }: Counter): number => Number(target?.rule === rule);
  return counters.toSorted(
    (a, b) => decides(b) - decides(a) || Number(b.isOver) - Number(a.isOver),
  );
}

function renderLimitActions(
  { shown, usage, owner, isIdle }: Client,
  counters: readonly Counter[],
  next: NextRequest | undefined,
): Content {
  const lockedOut = counters.find(({ blockedUntil }) => blockedUntil !== undefined);
  const buildOverride = (): Change => {
    const raise = buildRaise(shown, counters);
    const value = usage?.clientValue || (shown.entries.at(-1)?.value ?? '');
    if (!isIdle || next?.outcome !== 'allowed') return raise;
    return addIdleWarning(raise, shown, value, owner !== null);
  };
  return [
    lockedOut !== undefined &&
      renderChangeButton(
        'Lift lockout',
        () => buildLift(shown.domain, locateCounter(lockedOut).descriptor),
        'primary',
      ),
    counters.length > 0 &&
      renderChangeButton(
        'Override limit',
        buildOverride,
        next?.cause === 'block' || lockedOut ? '' : 'primary',
      ),
  ];
}

/** If several limits are exhausted, raising one does not let the client in. */
function buildRaise(
  { domain, descriptor }: DomainDescriptor,
  counters: readonly Counter[],
): Change {
  const isOwn = (counter: Counter): boolean => locateCounter(counter).descriptor === descriptor;
  const toChoice = (counter: Counter): LimitChoice => {
    const choice = toLimitChoice(counter);
    const name = `${choice.name} of ${formatDescriptor(choice.entries)}`;
    return isOwn(counter) ? choice : { ...choice, name };
  };
  const single = buildLimitOverride(`${domain} ${descriptor}`, counters.map(toChoice));
  const exhausted = counters
    .filter(({ isOver, isTrial, used = 0, capacity }) => isOver && !isTrial && used >= capacity)
    // A limit of 0 on a longer descriptor can be a feature that the customer's plan lacks.
    .filter((counter) => !counter.isBlocked && (counter.capacity > 0 || isOwn(counter)))
    .map(toChoice);
  // A request-supplied limit has the same target as its counterpart in the limits file, and comes first.
  const targets = exhausted.map((choice) => formatTarget(choice));
  const distinct = exhausted.filter(
    (choice, index) => targets.indexOf(formatTarget(choice)) === index,
  );
  return distinct.length > 1 ? buildRaiseOfSeveral(distinct.slice(0, RAISES_MAX), single) : single;
}

function renderPlanActions(
  { target, polled: { data: record } }: Owner,
  next: NextRequest | undefined,
): Content {
  if (record === undefined) return null;
  const counters = [...record.counters, ...record.coveredCounters];
  const named = sortDecidingFirst(counters, next).filter(({ fromRequest }) => !fromRequest);
  return [
    counters.length > 0 &&
      renderChangeButton('Change plan', () => buildRecordChange(target, record)),
    record.plans.length > 0 && [
      renderChangeButton('Start trial', () => buildTrial(target, record.plans)),
      renderChangeButton('Schedule plan', () => buildDatedPlan(target, record.plans)),
    ],
    named.length > 0 && renderChangeButton('Top up', () => buildTopUp(target, named)),
  ];
}

function renderBlockActions(client: Client): Content {
  const { usage, others, record, owner } = client;
  const [unblock] = listUnblocks(client);
  // If only a longer descriptor is blocked, the page offers both buttons.
  const isBlocked =
    usage?.nextRequests[0]?.cause === 'block' ||
    [record, owner?.polled.data].some((known) => known?.customer?.blocked);
  const hasLimits = (usage?.counters.length ?? 0) + others.length > 0;
  // Without gaps in the list, Block turns into Unblock in place, and keeps the focus.
  return [
    unblock !== undefined && renderChangeButton('Unblock', () => unblock, 'primary'),
    !isBlocked &&
      hasLimits &&
      renderChangeButton('Block', () => buildClientBlock(client), 'caution'),
  ].filter(Boolean);
}

function buildClientBlock({ shown, usage, owner }: Client): Change {
  const { domain, descriptor } = owner?.target ?? shown;
  const value = usage?.clientValue ?? '';
  const text = `This block covers ${descriptor}. Requests that have ${value || 'the client’s ID'} only under another key or in another descriptor may stay allowed.`;
  return {
    ...(owner === null ? buildTemporaryBlock(shown) : buildBlock(owner.target, true)),
    alternative: { text, change: buildValueBlock([domain], value) },
  };
}

/** The page is that of one address, but a network's block can only be lifted as a whole. */
function buildUnblock(block: Override): Change {
  const clear = buildClear(block);
  const value = findAnyKeyValue(block.target?.entries) ?? '';
  if (parseWideNetwork(value) === null) return clear;
  const warning = `this also unblocks every other address in ${value}`;
  return {
    ...clear,
    isDangerous: true,
    send: async (values, metadata) => {
      const outcome = await clear.send(values, metadata);
      return { ...outcome, warnings: [warning, ...outcome.warnings] };
    },
  };
}

function isByValue({ target }: Override): boolean {
  return findAnyKeyValue(target?.entries) !== null;
}

/**
 * Each block has its own author and reason, so a dialog lifts only one, and those that cover other clients come last. The
 * list includes stored blocks that reject nothing now, as in an open domain.
 */
function listUnblocks({ shown, usage, record, owner }: Client): Change[] {
  const nextRequests = usage?.nextRequests ?? [];
  const records = [
    ...[record, owner?.polled.data].flatMap((known) =>
      known?.customer?.blocked ? known.customer.descriptor : [],
    ),
    ...nextRequests.flatMap(({ blockedRecords }) => blockedRecords),
  ];
  const overrides = [
    ...nextRequests.flatMap(({ blocks }) => blocks),
    ...(record?.overrides.filter(isBlockingOverride) ?? []),
  ];
  return [
    ...records.map((blocked) => buildBlock(toDomainDescriptor(shown.domain, blocked), false)),
    ...overrides.toSorted((a, b) => Number(isByValue(a)) - Number(isByValue(b))).map(buildUnblock),
  ];
}
