/** Explains whether a client's next request would be allowed or rejected, and why. */

import { getLimitName } from '../../core/rules/limit-name.ts';
import type { Counter, GetCountersResponse, Override } from '../../gen/weir/admin/v1/admin_pb.ts';
import type { GetCustomerResponse, HistoryEntry } from '../../gen/weir/admin/v1/customer_pb.ts';
import type { Tone } from '../components/layout.ts';
import {
  formatDateTime,
  formatDistance,
  groupDigits,
  isBlockingOverride,
  toSentence,
} from '../format.ts';

export interface Verdict {
  readonly tone: Tone;
  readonly title: string;
  readonly text: string;
}

const EXEMPT: Verdict = {
  tone: 'neutral',
  title: 'Exempt',
  text: 'This descriptor is not counted, and its rule lifts other limits of the request.',
};

/** `customer` differs from `record` on the page of one meter. */
export function describeVerdict(
  usage: GetCountersResponse,
  record: GetCustomerResponse | undefined,
  customer: GetCustomerResponse | undefined,
): Verdict {
  const warnings = record?.matchWarnings ?? [];
  if (warnings.length > 0)
    return {
      tone: 'warning',
      title: 'Check this descriptor',
      text: warnings.map(toSentence).join(' '),
    };
  const verdict = describeCounters(usage, record, customer);
  if (verdict.tone !== 'good' || customer === undefined) return verdict;
  const others = [...(customer === record ? [] : customer.counters), ...customer.coveredCounters];
  const exhausted = others.find(({ isOver, isTrial }) => isOver && !isTrial);
  if (exhausted !== undefined) {
    const { text } = describeRejection(exhausted, customer.overrides);
    return { tone: 'warning', title: 'Another limit rejects this customer', text };
  }
  const unread = others.find(({ used }) => used === undefined);
  if (unread === undefined) return verdict;
  return {
    ...verdict,
    text: `The usage of ${getLimitName(unread)} is not shown here, and may be at its limit.`,
  };
}

function describeCounters(
  { counters: own, domainMode, isShadowMode, isExempt }: GetCountersResponse,
  record: GetCustomerResponse | undefined,
  owner: GetCustomerResponse | undefined,
): Verdict {
  // A customer is rejected if one of their longer descriptors is.
  const counters = [
    ...own,
    ...(record?.coveredCounters ?? []).filter(({ isOver, isTrial }) => isOver && !isTrial),
  ];
  if (counters.length === 0) return describeNoCounters(record, isExempt);
  if (isShadowMode)
    return {
      tone: 'warning',
      title: 'Allowed',
      text: 'SHADOW_MODE is on: no request is rejected.',
    };
  if (domainMode === 'open')
    return {
      tone: 'warning',
      title: 'Allowed',
      text: 'The domain is open, so no limit is enforced.',
    };
  const enforced = counters.filter(({ isTrial }) => !isTrial);
  if (domainMode === 'closed' && enforced.length > 0)
    return {
      tone: 'bad',
      title: 'Rejected',
      text: 'The domain is closed, so its limits reject all requests.',
    };
  const overrides = record?.overrides ?? [];
  if (enforced.some(({ isBlocked }) => isBlocked)) {
    const text = [record, owner].some((known) => known?.customer?.blocked)
      ? describeBlock(record?.history ?? [])
      : (describeBlockingOverride(overrides) ??
        'Every request is rejected. Look for a block under Overrides, or for a blocked customer.');
    return { tone: 'bad', title: 'Blocked', text };
  }
  const over =
    enforced.find(({ blockedUntil }) => blockedUntil) ?? enforced.find(({ isOver }) => isOver);
  if (over !== undefined) return describeRejection(over, overrides);
  const unknownCounter = counters.find(({ unknown }) => unknown !== '');
  if (unknownCounter !== undefined)
    return { tone: 'warning', title: 'Usage unknown', text: toSentence(unknownCounter.unknown) };
  const shadowed = counters.find(({ isOver }) => isOver);
  if (shadowed !== undefined)
    return {
      tone: 'warning',
      title: 'Allowed',
      text: `${getLimitName(shadowed)} would reject requests, but it is in shadow mode.`,
    };
  return {
    tone: 'good',
    title: 'Allowed',
    text: 'Every limit has quota left.',
  };
}

function describeNoCounters(record: GetCustomerResponse | undefined, isExempt: boolean): Verdict {
  if (isExempt && record?.customer?.blocked !== true) return EXEMPT;
  if (record === undefined || record.coveredCounters.length === 0)
    return {
      tone: 'neutral',
      title: 'No limit applies',
      text: 'Requests with exactly this descriptor are not counted. If you expected a limit, check the key and the value against live traffic.',
    };
  return record.customer?.blocked === true
    ? { tone: 'bad', title: 'Blocked', text: describeBlock(record.history) }
    : {
        tone: 'neutral',
        title: 'Not blocked',
        text: 'Each limit below applies to a part of this customer’s traffic.',
      };
}

function describeBlock(history: readonly HistoryEntry[]): string {
  const entry = history.find(({ wasBlocked, isBlocked }) => isBlocked && !wasBlocked);
  if (entry?.at === undefined) return 'Every request is rejected until the customer is unblocked.';
  return `${entry.by} blocked this customer on ${formatDateTime(entry.at)}: ${entry.reason}`;
}

function describeBlockingOverride(overrides: readonly Override[]): string | null {
  const block = overrides.find(isBlockingOverride);
  if (block?.until === undefined) return null;
  return `${block.by} blocked this client until ${formatDateTime(block.until)}: ${block.reason}`;
}

function describeRejection(counter: Counter, overrides: readonly Override[]): Verdict {
  const { allows, capacity, resetsAt, blockedUntil } = counter;
  const name = getLimitName(counter);
  const block = capacity === 0 ? describeBlockingOverride(overrides) : null;
  if (block !== null) return { tone: 'bad', title: 'Blocked', text: block };
  if (blockedUntil !== undefined)
    return {
      tone: 'bad',
      title: 'Locked out',
      text: `The client exceeded ${name}, and is locked out until ${formatDateTime(blockedUntil)}.`,
    };
  if (capacity === 0)
    return { tone: 'bad', title: 'Rejected', text: `${name} allows no requests.` };
  const wait =
    resetsAt === undefined ? '' : ` More quota is available in ${formatDistance(resetsAt)}.`;
  return {
    tone: 'bad',
    title: 'Rejected',
    text: `${name} allows ${groupDigits(allows)}, and the quota is exhausted.${wait}`,
  };
}
