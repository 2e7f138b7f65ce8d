/** Suggests console pages for a search query, such as `acme`, `api acme`, `192.0.2.7` or `customer=acme`. */
import type { Client } from '@connectrpc/connect';
import { parseNetwork } from '../../core/rules/networks.ts';
import { formatDescriptor, parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { RefusedKey } from '../../gen/weir/admin/v1/admin_pb.ts';
import type { CustomerService } from '../../gen/weir/admin/v1/customer_pb.ts';
import type { FoundDescriptor, Rule, RuleService } from '../../gen/weir/admin/v1/rule_pb.ts';
import { formatRecord, groupDigits } from '../format.ts';
import { extractValue, splitDomain } from './query.ts';
import {
  Activity,
  Match,
  matchClient,
  matchPartially,
  promoteOtherCase,
  rankSuggestions,
  type Suggestion,
} from './ranking.ts';

/** These limit the API calls of one search. The API lists exact matches first. */
const DOMAINS_SEARCHED_MAX = 8;
const RULES_PER_DOMAIN = 5;
const RECORDS_MAX = 10;
const ADDRESS_ENTRY = /(?:^|,)(?:masked_)?remote_address=/;

export interface SearchSources {
  readonly domains: readonly string[];
  readonly ruleApi: Client<typeof RuleService>;
  /** Null if there is no store for customer records. */
  readonly customerApi: Client<typeof CustomerService> | null;
  readonly rejected: readonly RefusedKey[];
  readonly signal: AbortSignal;
}

export interface SearchResult {
  readonly suggestions: readonly Suggestion[];
  /** The errors of the calls that failed. */
  readonly failures: readonly unknown[];
  /** Why else suggestions may be missing, or null. */
  readonly problem: string | null;
}

export async function findSuggestions(
  query: string,
  sources: SearchSources,
): Promise<SearchResult> {
  const { domain: named, text: typed } = splitDomain(query, sources.domains);
  const text = extractValue(typed);
  const domains = named === '' ? sources.domains : [named];
  const searched = domains.slice(0, DOMAINS_SEARCHED_MAX);
  const failures: unknown[] = [];
  const searches = [
    findRecords(sources, named, text),
    ...searched.flatMap((domain) => [
      findRules(sources, domain, text),
      findClients(sources, domain, text, domains.length === 1),
      // An address with a port can also be a value, such as that of an upstream.
      ...(typed === text ? [] : [findClients(sources, domain, typed, false).then(dropIdle)]),
    ]),
  ];
  const noteFailure = (error: unknown): never[] => {
    failures.push(error);
    return [];
  };
  const found = await Promise.all(searches.map((search) => search.catch(noteFailure)));
  const all = [
    ...findDomains(sources.domains, query),
    ...findRejected(sources.rejected, domains, text),
    ...found.flat(),
  ];
  const isComplete = failures.length === 0 && searched.length === domains.length;
  const { suggestions, isCut } = rankSuggestions(
    isComplete ? promoteOtherCase(all, text) : all,
    text,
  );
  const problem =
    domains.length > searched.length
      ? 'Some domains were not searched. To search one domain, type its name first.'
      : isCut
        ? 'There are more matches. Type more to narrow the search.'
        : null;
  return { suggestions, failures, problem };
}

function dropIdle(suggestions: readonly Suggestion[]): Suggestion[] {
  return suggestions.filter(({ activity }) => activity <= Activity.KNOWN);
}

function findDomains(domains: readonly string[], query: string): Suggestion[] {
  return domains
    .filter((domain) => domain.toLowerCase().includes(query.toLowerCase()))
    .map((domain) => ({
      view: 'limits',
      params: { domain },
      title: domain,
      detail: 'Domain',
      match: domain === query ? Match.NAME : matchPartially([domain], query),
      activity: Activity.KNOWN,
    }));
}

function findRejected(
  rejected: readonly RefusedKey[],
  domains: readonly string[],
  text: string,
): Suggestion[] {
  const state = { detail: 'Rejected now', activity: Activity.REJECTED };
  return rejected.flatMap(({ target }) => {
    const descriptor = formatDescriptor(target?.entries ?? []);
    const isMatch =
      target !== undefined &&
      domains.includes(target.domain) &&
      descriptor.toLowerCase().includes(text.toLowerCase());
    return isMatch ? [suggestClient(target.domain, descriptor, text, state)] : [];
  });
}

/** `domain` is '' for all domains. */
async function findRecords(
  { customerApi, signal }: SearchSources,
  domain: string,
  search: string,
): Promise<Suggestion[]> {
  if (customerApi === null) return [];
  const { customers, nextPageToken } = await customerApi.listCustomers(
    { domain, search, pageSize: RECORDS_MAX },
    { signal },
  );
  return customers.flatMap((customer) => {
    const state = { detail: formatRecord(customer.summary), activity: Activity.KNOWN };
    const more = suggestMore('customers', { domain: customer.domain, search }, 'Customers');
    const client = suggestClient(customer.domain, customer.descriptor, search, state);
    return nextPageToken === '' ? [client] : [client, more];
  });
}

async function findRules(
  { ruleApi, signal }: SearchSources,
  domain: string,
  search: string,
): Promise<Suggestion[]> {
  const { rules, nextPageToken } = await ruleApi.listRules(
    { domain, search, pageSize: RULES_PER_DOMAIN },
    { signal },
  );
  const found = rules.map(
    (rule): Suggestion => ({
      view: 'limits',
      params: { domain, search: rule.name || rule.path },
      title: rule.name === '' ? rule.descriptor : `${rule.descriptor} (${rule.name})`,
      detail: `Rule, ${groupDigits(rule.allows) || 'unlimited'}`,
      match: matchRule(rule, search),
      activity: Activity.KNOWN,
    }),
  );
  const more = suggestMore('limits', { domain, search }, 'Limits');
  return nextPageToken === '' ? found : [...found, more];
}

function matchRule({ displayName, path, descriptor }: Rule, text: string): Match {
  if (text === displayName || text === path) return Match.NAME;
  const entries = parseDescriptor(descriptor)?.entries ?? [];
  const parts = [descriptor, ...entries.flatMap(({ key, value }) => [key, value])];
  return parts.includes(text) ? Match.EXACT : matchPartially([displayName, ...parts], text);
}

function suggestMore(
  view: 'customers' | 'limits',
  params: { readonly domain: string; readonly search: string },
  noun: string,
): Suggestion {
  const title = `${noun} containing “${params.search}”`;
  return { view, params, title, detail: 'Search all', match: Match.MORE, activity: Activity.KNOWN };
}

/** Finds the descriptors under which the text could be counted. */
async function findClients(
  { ruleApi, signal }: SearchSources,
  domain: string,
  text: string,
  isOnlyDomain: boolean,
): Promise<Suggestion[]> {
  const { descriptors, isTruncated } = await ruleApi.findDescriptors(
    { domain, search: text },
    { signal },
  );
  // Without usage, a descriptor such as `user=192.0.2.7` or `user=path=/a` is probably not what the operator means.
  const hasAddress = descriptors.some(({ descriptor }) => ADDRESS_ENTRY.test(descriptor));
  const isPlausible = ({ descriptor }: FoundDescriptor): boolean =>
    hasAddress
      ? ADDRESS_ENTRY.test(descriptor)
      : !(text.includes('=') && descriptor.includes(`=${text}`));
  const clients = descriptors
    .filter((found) => isPlausible(found) || describeState(found).activity <= Activity.USED)
    .map((found) => suggestDescriptor(domain, found, text));
  // The descriptor's page explains why it has no limit or matches no request.
  if (text.includes('=') && parseDescriptor(text) !== null && (isOnlyDomain || clients.length > 0))
    clients.push({
      ...suggestClient(domain, text, text, { detail: 'As typed', activity: Activity.NONE }),
      match: Match.EXACT,
    });
  if (isTruncated)
    clients.push({
      ...suggestMore('limits', { domain, search: '' }, ''),
      title: 'Some rules were not searched',
      detail: 'Type more of the descriptor, as in route=login,user=ann',
    });
  return clients;
}

function suggestDescriptor(domain: string, found: FoundDescriptor, text: string): Suggestion {
  const { descriptor, isPartial } = found;
  if (!isPartial) {
    const match = descriptor === text ? Match.NAME : Match.EXACT;
    const state = describeState(found);
    // For an address, an idle `user=192.0.2.7` in one domain comes after the address limit of another.
    const isGuess =
      state.activity > Activity.USED &&
      parseNetwork(text) !== null &&
      !ADDRESS_ENTRY.test(descriptor);
    const activity = isGuess ? Activity.NONE : state.activity;
    return { ...suggestClient(domain, descriptor, text, state), match, activity };
  }
  const entries = parseDescriptor(descriptor)?.entries ?? [];
  return {
    view: 'live',
    params: { domain, descriptor },
    title: formatDescriptor(entries.map(({ key, value }) => ({ key, value: value || '…' }))),
    detail: 'Watch live',
    match: Match.WORD,
    activity: Activity.NONE,
  };
}

type State = Pick<Suggestion, 'detail' | 'activity'>;

function describeState({ counters, assumedPrefixLength }: FoundDescriptor): State {
  const enforced = counters.filter(({ isTrial }) => !isTrial);
  const isUsed = counters.some(({ used = 0 }) => used > 0);
  const isUnknown = counters.some(({ used, isLeased }) => used === undefined && !isLeased);
  // A block by value applies under every key, so it does not show under which key the client sends requests.
  const states: readonly (readonly [boolean, string, Activity])[] = [
    [
      enforced.some(({ isBlocked }) => isBlocked),
      'Blocked',
      isUsed ? Activity.USED : Activity.KNOWN,
    ],
    [enforced.some(({ blockedUntil }) => blockedUntil), 'Locked out', Activity.LOCKED_OUT],
    [
      enforced.some(({ isOver }) => isOver),
      'Over the limit',
      isUsed ? Activity.REJECTED : Activity.IDLE,
    ],
    [isUsed, 'Has usage', Activity.USED],
    [isUnknown, 'Usage is unknown', Activity.UNKNOWN],
    [counters.length === 0, 'No limit of its own', Activity.IDLE],
  ];
  const [, state, activity = Activity.IDLE] = states.find(([applies]) => applies) ?? [];
  const assumption =
    assumedPrefixLength !== undefined &&
    `Assumes /${assumedPrefixLength}${isUnknown ? '' : ': no traffic shows the mask'}`;
  return {
    detail: [state, assumption].filter(Boolean).join(' · ') || 'No current usage',
    activity,
  };
}

function suggestClient(domain: string, descriptor: string, text: string, state: State): Suggestion {
  const match = matchClient(descriptor, text);
  return { view: 'customer', params: { domain, descriptor }, title: descriptor, match, ...state };
}
