/** Turns what the API knows about a client into suggestions. */
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Rejection } from '../../gen/weir/admin/v1/rejection_pb.ts';
import type { FoundDescriptor } from '../../gen/weir/admin/v1/rule_pb.ts';
import { groupDigits } from '../format.ts';
import {
  findSoughtEntries,
  hasEvidence,
  listEntries,
  Rank,
  rankClient,
  type Suggestion,
} from './ranking.ts';

type State = Pick<Suggestion, 'detail' | 'rank'>;

export function suggestClient(
  domain: string,
  descriptor: string,
  text: string,
  { detail, rank }: State,
): Suggestion {
  const page = { view: 'customer', params: { domain, descriptor }, title: descriptor } as const;
  return { ...page, detail, rank: rankClient(descriptor, text, rank) };
}

/** Never suggests the descriptor that caused the rejection, because Block on `tenant=acme` stops all of its users. */
export function suggestRejected(rejection: Rejection, text: string): Suggestion[] {
  const { domain, client, isClientPartial, isShadow, summary, request } = rejection;
  const sought = findSoughtEntries(client, text);
  if (sought.length === 0) return [];
  const state = isShadow
    ? { detail: `Over ${groupDigits(summary)}, in shadow mode`, rank: Rank.USED }
    : { detail: `Rejected by ${groupDigits(summary)}`, rank: Rank.REJECTED };
  // A hashed or shortened value has no page. The page of the other entries lists the rejection.
  const descriptor = isClientPartial ? formatDescriptor(sought) : client;
  return [{ ...suggestClient(domain, descriptor, text, state), request }];
}

/** Through `customer_key`, evidence of a meter is also evidence of its customer. */
export function suggestCustomer(meter: Suggestion, customerKey = '', text: string): Suggestion[] {
  const entry = findSoughtEntries(meter.title, text).find(({ key }) => key === customerKey);
  if (entry === undefined || !hasEvidence(meter)) return [];
  const customer = suggestClient(meter.params.domain, formatDescriptor([entry]), text, meter);
  return hasEvidence(customer) ? [{ ...meter, ...customer }] : [];
}

export function suggestDescriptor(
  domain: string,
  found: FoundDescriptor,
  text: string,
): Suggestion {
  const { descriptor, isPartial } = found;
  if (!isPartial) return suggestClient(domain, descriptor, text, describeState(found));
  const entries = listEntries(descriptor).map(({ key, value }) => ({ key, value: value || '…' }));
  return {
    view: 'live',
    params: { domain, descriptor },
    title: formatDescriptor(entries),
    detail: 'Watch live',
    rank: Rank.UNKNOWN,
  };
}

function describeState({ counters, hasOverride, assumedPrefixLength }: FoundDescriptor): State {
  const enforced = counters.filter(({ isTrial }) => !isTrial);
  const isUsed = counters.some(({ used = 0 }) => used > 0);
  const isUnread = counters.some(({ used }) => used === undefined);
  const isLockedOut = enforced.some(({ blockedUntil }) => blockedUntil);
  // A block by value applies under every key, so it does not show under which key the client sends requests.
  const ranks: readonly (readonly [boolean, Rank])[] = [
    [isLockedOut, Rank.LOCKED_OUT],
    [isUsed, Rank.USED],
    [hasOverride, Rank.KNOWN],
    [isUnread || counters.length === 0, Rank.UNKNOWN],
  ];
  const details: readonly (readonly [boolean, string])[] = [
    [enforced.some(({ isBlocked }) => isBlocked), 'Blocked'],
    [isLockedOut, 'Locked out'],
    [enforced.some(({ isOver }) => isOver), 'Over the limit'],
    [isUsed, 'Has usage'],
    [hasOverride, 'Has an override'],
    [isUnread, 'Usage is unknown'],
    [counters.length === 0, 'No limit of its own'],
  ];
  const assumption =
    assumedPrefixLength !== undefined &&
    `Assumes /${assumedPrefixLength}${isUnread ? '' : ': no traffic shows the mask'}`;
  const detail = [details.find(([applies]) => applies)?.[1], assumption].filter(Boolean);
  return {
    detail: detail.join(' · ') || 'No current usage',
    rank: ranks.find(([applies]) => applies)?.[1] ?? Rank.IDLE,
  };
}
