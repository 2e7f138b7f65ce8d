/** Suggests console pages for a search query, such as `acme`, `api acme`, `192.0.2.7` or `customer=acme`. */
import { formatDescriptor, parseDescriptor } from '../core/rules/parse-descriptor.ts';
import type { GetCallerResponse, RefusedKey } from '../gen/weir/admin/v1/admin_pb.ts';
import type { FoundDescriptor } from '../gen/weir/admin/v1/rule_pb.ts';
import { customerApi, describeError, ruleApi } from './api.ts';
import { formatRecord, groupDigits } from './format.ts';
import { formatLink } from './route.ts';

/** These limit the API calls of one search. */
const DOMAINS_SEARCHED_MAX = 8;
const MATCHES_PER_SOURCE = 5;
const SUGGESTIONS_MAX = 10;
const ADDRESS_ENTRY = /(?:^|,)(?:masked_)?remote_address=/;

/** Suggestions are sorted in this order. A guess is a descriptor without usage or a record. */
const Rank = { TYPED: 0, LOCKED_OUT: 1, EXACT: 2, KNOWN: 3, RULE: 4, GUESS: 5, OTHER: 6 } as const;

export interface Suggestion {
  readonly href: string;
  readonly domain: string;
  readonly title: string;
  readonly detail: string;
  readonly rank: (typeof Rank)[keyof typeof Rank];
}

export interface SearchResult {
  readonly suggestions: readonly Suggestion[];
  /** Why suggestions may be missing, or null. */
  readonly problem: string | null;
}

export async function findSuggestions(
  query: string,
  { domains: allDomains, hasCustomerStore }: GetCallerResponse,
  rejected: readonly RefusedKey[],
  signal: AbortSignal,
): Promise<SearchResult> {
  const [, first = '', rest = ''] = /^(\S+)\s+(.+)$/s.exec(query) ?? [];
  const hasDomain = allDomains.includes(first);
  const text = hasDomain ? rest : query;
  const domains = hasDomain ? [first] : allDomains;
  const needle = text.toLowerCase();
  let problem: string | null = null;
  const noteFailure = (error: unknown): never[] => {
    problem = describeError(error);
    return [];
  };
  const searchedDomains = domains.slice(0, DOMAINS_SEARCHED_MAX);
  const [customers, ...listings] = await Promise.all([
    hasCustomerStore ? findCustomers(hasDomain ? first : '', text, signal).catch(noteFailure) : [],
    ...searchedDomains.map((domain) =>
      findInRules(domain, text, domains.length === 1, signal).catch(noteFailure),
    ),
  ]);
  if (domains.length > searchedDomains.length)
    problem ??= 'Some domains were not searched. To search one domain, type its name first.';
  const rejectedClients = rejected.flatMap(({ target }) => {
    const descriptor = formatDescriptor(target?.entries ?? []);
    const isMatch =
      target !== undefined &&
      domains.includes(target.domain) &&
      descriptor.toLowerCase().includes(needle);
    return isMatch ? [suggestClient(target.domain, descriptor, 'Rejected now', text)] : [];
  });
  const domainMatches = allDomains
    .filter((domain) => domain.toLowerCase().includes(query.toLowerCase()))
    .map((domain) => ({
      href: formatLink('limits', { domain }),
      domain: '',
      title: domain,
      detail: 'Domain',
      rank: domain === query ? Rank.EXACT : Rank.RULE,
    }));
  const all = [...domainMatches, ...rejectedClients, ...customers, ...listings.flat()].toSorted(
    (a, b) => a.rank - b.rank,
  );
  const distinct = all.filter(
    ({ href }, index) => all.findIndex((other) => other.href === href) === index,
  );
  if (distinct.length > SUGGESTIONS_MAX)
    problem ??= 'There are more matches. Type more to narrow the search.';
  return { suggestions: distinct.slice(0, SUGGESTIONS_MAX), problem };
}

async function findCustomers(
  domain: string,
  search: string,
  signal: AbortSignal,
): Promise<Suggestion[]> {
  const { customers, nextPageToken } = await customerApi.listCustomers(
    { domain, search, pageSize: MATCHES_PER_SOURCE },
    { signal },
  );
  const found = customers.map((customer) =>
    suggestClient(customer.domain, customer.descriptor, formatRecord(customer.summary), search),
  );
  if (nextPageToken === '') return found;
  const href = formatLink('customers', { domain, search });
  return [
    ...found,
    {
      href,
      domain,
      title: `Customers containing “${search}”`,
      detail: 'Search all',
      rank: Rank.RULE,
    },
  ];
}

/** Finds matching rules, and the descriptors under which the text could be counted. */
async function findInRules(
  domain: string,
  text: string,
  isOnlyDomain: boolean,
  signal: AbortSignal,
): Promise<Suggestion[]> {
  const [{ rules }, { descriptors, isTruncated }] = await Promise.all([
    ruleApi.listRules({ domain, search: text, pageSize: MATCHES_PER_SOURCE }, { signal }),
    ruleApi.findDescriptors({ domain, search: text }, { signal }),
  ]);
  // Without usage, a descriptor such as `user=192.0.2.7` or `user=path=/a` is probably not what the operator means.
  const hasAddress = descriptors.some(({ descriptor }) => ADDRESS_ENTRY.test(descriptor));
  const isPlausible = ({ descriptor }: FoundDescriptor): boolean =>
    hasAddress
      ? ADDRESS_ENTRY.test(descriptor)
      : !(text.includes('=') && descriptor.includes(`=${text}`));
  const clients = descriptors
    .filter((found) => isPlausible(found) || describeUsage(found) !== null)
    .map((found) => suggestDescriptor(domain, found, text));
  clients.unshift(...suggestCustomers(domain, descriptors, clients));
  // The descriptor's page explains why it has no limit or matches no request.
  if (text.includes('=') && parseDescriptor(text) !== null && (isOnlyDomain || clients.length > 0))
    clients.push({ ...suggestClient(domain, text, 'As typed', text), rank: Rank.OTHER });
  if (isTruncated)
    clients.push({
      href: formatLink('limits', { domain }),
      domain,
      title: 'Some rules were not searched',
      detail: 'Type more of the descriptor, as in route=login,user=ann',
      rank: Rank.RULE,
    });
  const ruleMatches = rules.map(({ descriptor, name, path, allows }) => ({
    href: formatLink('limits', { domain, search: name || path }),
    domain,
    title: name === '' ? descriptor : `${descriptor} (${name})`,
    detail: `Rule, ${groupDigits(allows) || 'unlimited'}`,
    rank: Rank.RULE,
  }));
  return [...clients, ...ruleMatches];
}

/**
 * A customer without a limit of their own has no usage, but must come before their longer descriptors. Otherwise, the
 * first suggestion leads to a block or a plan for only a part of the customer's traffic.
 */
function suggestCustomers(
  domain: string,
  descriptors: readonly FoundDescriptor[],
  clients: readonly Suggestion[],
): Suggestion[] {
  return descriptors.flatMap(({ descriptor, counters, isPartial }) => {
    if (isPartial || counters.length > 0) return [];
    const longer = clients.filter(({ title }) => `,${title},`.includes(`,${descriptor},`));
    if (longer.length < 2) return [];
    const { rank } = longer.reduce((best, other) => (other.rank < best.rank ? other : best));
    return { ...suggestClient(domain, descriptor, 'Customer', descriptor), rank };
  });
}

function suggestDescriptor(domain: string, found: FoundDescriptor, text: string): Suggestion {
  const { descriptor, isPartial, assumedPrefixLength } = found;
  if (isPartial) {
    const entries = parseDescriptor(descriptor)?.entries ?? [];
    return {
      href: formatLink('live', { domain, descriptor }),
      domain,
      title: formatDescriptor(entries.map(({ key, value }) => ({ key, value: value || '…' }))),
      detail: 'Watch live',
      rank: Rank.OTHER,
    };
  }
  const usage = describeUsage(found);
  const isUnknown = found.counters.some(({ used, isLeased }) => used === undefined && !isLeased);
  const assumption =
    assumedPrefixLength !== undefined &&
    `Assumes /${assumedPrefixLength}${isUnknown ? '' : ': no traffic shows the mask'}`;
  const state = usage?.detail ?? (isUnknown && 'Usage is unknown');
  const detail = [state, assumption].filter(Boolean).join(' · ') || 'No current usage';
  const rankIfUnused = ADDRESS_ENTRY.test(descriptor) ? Rank.KNOWN : Rank.GUESS;
  const rank = descriptor === text ? Rank.TYPED : (usage?.rank ?? rankIfUnused);
  return { ...suggestClient(domain, descriptor, detail, text), rank };
}

function describeUsage({ counters }: FoundDescriptor): Pick<Suggestion, 'detail' | 'rank'> | null {
  const enforced = counters.filter(({ isTrial }) => !isTrial);
  if (enforced.some(({ isBlocked }) => isBlocked)) return { detail: 'Blocked', rank: Rank.EXACT };
  if (enforced.some(({ blockedUntil }) => blockedUntil !== undefined))
    return { detail: 'Locked out', rank: Rank.LOCKED_OUT };
  if (enforced.some(({ isOver }) => isOver)) return { detail: 'Over the limit', rank: Rank.EXACT };
  return counters.some(({ used = 0 }) => used > 0)
    ? { detail: 'Has usage', rank: Rank.EXACT }
    : null;
}

function suggestClient(
  domain: string,
  descriptor: string,
  detail: string,
  text: string,
): Suggestion {
  const isExact =
    descriptor === text || descriptor.toLowerCase().endsWith(`=${text.toLowerCase()}`);
  return {
    href: formatLink('customer', { domain, descriptor }),
    domain,
    title: descriptor,
    detail,
    rank: isExact ? Rank.EXACT : Rank.KNOWN,
  };
}
