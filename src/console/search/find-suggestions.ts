/** Suggests console pages for a search query, such as `acme`, `api acme`, `192.0.2.7` or `customer=acme`. */
import type { Client } from '@connectrpc/connect';
import { isAddressKey } from '../../core/envoy-addresses.ts';
import type { CustomerService } from '../../gen/weir/admin/v1/customer_pb.ts';
import type { RejectionService } from '../../gen/weir/admin/v1/rejection_pb.ts';
import type { Rule, RuleService } from '../../gen/weir/admin/v1/rule_pb.ts';
import { formatRecord, groupDigits, listPastGaps, listRejectionGaps } from '../format.ts';
import { extractValue, splitDomain } from './query.ts';
import {
  hasEvidence,
  listEntries,
  Rank,
  type Ranking,
  rankName,
  rankPartialMatch,
  rankSuggestions,
  type Suggestion,
} from './ranking.ts';
import {
  suggestClient,
  suggestCustomer,
  suggestDescriptor,
  suggestRejected,
} from './suggest-clients.ts';

/** Rules and counters take calls for each domain. Rejections and records are searched in all domains at once. */
const DOMAINS_SEARCHED_MAX = 8;
/** The API lists exact matches first. */
const RULES_PER_DOMAIN = 5;
const RECORDS_MAX = 10;
/** A replica runs at most 16 searches for rejections at once, for all of its users. */
const DESCRIPTOR_CALLS_OPEN_MAX = 3;

export interface SearchSources {
  readonly domains: readonly string[];
  readonly customerKeys: Readonly<Record<string, string>>;
  readonly ruleApi: Client<typeof RuleService>;
  readonly rejectionApi: Client<typeof RejectionService>;
  /** Null if there is no store for customer records. */
  readonly customerApi: Client<typeof CustomerService> | null;
  readonly signal: AbortSignal;
}

export interface SearchResult extends Omit<Ranking, 'isCut'> {
  /** The errors of the calls that failed. */
  readonly failures: readonly unknown[];
  /** One sentence for each other reason why suggestions may be missing. */
  readonly problems: readonly string[];
}

/** One search in progress. Its calls add to `gaps` and `failures`. */
interface Search extends SearchSources {
  /** Why rejections may be missing. */
  readonly gaps: Set<string>;
  /** What stopped replicas did not keep, which changes no rank. */
  readonly pastGaps: Set<string>;
  readonly failures: unknown[];
  /** The searches for a typed descriptor's rejections, one for each domain, in the order of their start. */
  readonly descriptorCalls: Promise<Suggestion[]>[];
  lacksRejections: boolean;
}

export async function findSuggestions(
  query: string,
  sources: SearchSources,
): Promise<SearchResult> {
  const { domain: named, text: typed } = splitDomain(query, sources.domains);
  const text = extractValue(typed);
  const domains = named === '' ? sources.domains : [named];
  const searched = domains.slice(0, DOMAINS_SEARCHED_MAX);
  const search: Search = {
    ...sources,
    gaps: new Set(),
    pastGaps: new Set(),
    descriptorCalls: [],
    failures: [],
    lacksRejections: false,
  };
  const { gaps, failures } = search;
  // An address with a port can also be a value, such as that of an upstream.
  const values = [...new Set([text, typed.replace(/^\*=(?=.)/, '')])];
  const calls = [
    ...values.map((value) => findRejections(search, named, value)),
    findRecords(search, named, text),
    ...searched.flatMap((domain) => [
      findRules(search, domain, text),
      ...values.map((value) => findClients(search, domain, value, domains.length === 1)),
    ]),
  ];
  const noteFailure = (error: unknown): never[] => {
    failures.push(error);
    return [];
  };
  const found = (await Promise.all(calls.map((call) => call.catch(noteFailure)))).flat();
  const customers = found.flatMap((item) =>
    suggestCustomer(item, sources.customerKeys[item.params.domain], text),
  );
  const isComplete = gaps.size + failures.length === 0;
  const all = [...findDomains(sources.domains, query), ...found, ...customers].map((item) =>
    item.rank === Rank.IDLE && !isComplete ? { ...item, rank: Rank.UNKNOWN } : item,
  );
  const { suggestions, hasDefault, isCut } = rankSuggestions(all, text);
  const problems = [
    ...gaps,
    ...search.pastGaps,
    domains.length > searched.length &&
      `Limits and usage were searched in ${searched.length} of ${domains.length} domains. To search one domain, type its name first.`,
    isCut && 'There are more matches. Type more to narrow the search.',
  ].filter((problem) => problem !== false);
  // Without the rejections, the one client that was found may be a namesake of the rejected one.
  const isInDoubt = search.lacksRejections && suggestions.slice(0, 1).some(hasEvidence);
  return { suggestions, hasDefault: hasDefault && !isInDoubt, failures, problems };
}

function findDomains(domains: readonly string[], query: string): Suggestion[] {
  return domains
    .filter((domain) => domain.toLowerCase().includes(query.toLowerCase()))
    .map((domain) => ({
      view: 'limits',
      params: { domain },
      title: domain,
      detail: 'Domain',
      rank: rankName(domain, query),
    }));
}

/** `domain` is '' for all domains, which the API accepts only for a value. */
async function findRejections(
  search: Search,
  domain: string,
  text: string,
  field: 'value' | 'descriptor' = 'value',
): Promise<Suggestion[]> {
  const { rejectionApi, signal } = search;
  try {
    const response = await rejectionApi.listRejections({ domain, [field]: text }, { signal });
    for (const gap of listRejectionGaps(response)) search.gaps.add(gap);
    for (const gap of listPastGaps(response)) search.pastGaps.add(gap);
    return response.rejections.flatMap((rejection) => suggestRejected(rejection, text));
  } catch (error) {
    search.lacksRejections = true;
    search.failures.push(error);
    return [];
  }
}

function findDescriptorRejections(
  search: Search,
  domain: string,
  text: string,
): Promise<Suggestion[]> {
  const turn = Promise.resolve(search.descriptorCalls.at(-DESCRIPTOR_CALLS_OPEN_MAX));
  const call = turn.then(() => findRejections(search, domain, text, 'descriptor'));
  search.descriptorCalls.push(call);
  return call;
}

/** `domain` is '' for all domains. */
async function findRecords(
  { customerApi, signal }: Search,
  domain: string,
  search: string,
): Promise<Suggestion[]> {
  if (customerApi === null) return [];
  const { customers, nextPageToken } = await customerApi.listCustomers(
    { domain, search, pageSize: RECORDS_MAX },
    { signal },
  );
  return customers.flatMap((customer) => {
    const state = { detail: formatRecord(customer.summary), rank: Rank.KNOWN };
    const more = suggestMore('customers', { domain: customer.domain, search }, 'Customers');
    const client = suggestClient(customer.domain, customer.descriptor, search, state);
    return nextPageToken === '' ? [client] : [client, more];
  });
}

async function findRules(
  { ruleApi, signal }: Search,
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
      rank: rankRule(rule, search),
    }),
  );
  const more = suggestMore('limits', { domain, search }, 'Limits');
  return nextPageToken === '' ? found : [...found, more];
}

function rankRule({ displayName, path, descriptor }: Rule, text: string): Rank {
  const parts = listEntries(descriptor).flatMap(({ key, value }) => [key, value]);
  const ofNames = [displayName, path].map((name) => rankName(name, text));
  return Math.min(...ofNames, rankPartialMatch([descriptor, ...parts], text)) as Rank;
}

function suggestMore(
  view: 'customers' | 'limits',
  params: { readonly domain: string; readonly search: string },
  noun: string,
): Suggestion {
  const title = `${noun} containing “${params.search}”`;
  return { view, params, title, detail: 'Search all', rank: Rank.MORE };
}

/** Finds the descriptors under which the text could be counted, which include those of clients that were never rejected. */
async function findClients(
  search: Search,
  domain: string,
  text: string,
  isOnlyDomain: boolean,
): Promise<Suggestion[]> {
  const { descriptors, isTruncated } = await search.ruleApi.findDescriptors(
    { domain, search: text },
    { signal: search.signal },
  );
  const clients = descriptors
    .map((found) => suggestDescriptor(domain, found, text))
    .sort((a, b) => Number(hasAddress(b)) - Number(hasAddress(a)));
  const typed = text.includes('=') ? listEntries(text) : [];
  const hasKey = ({ title }: Suggestion): boolean =>
    listEntries(title).some(({ key }) => typed.some((entry) => entry.key === key));
  if (typed.length > 0 && (isOnlyDomain || clients.some(hasKey))) {
    // The descriptor's page explains why it has no limit or matches no request.
    if (!clients.some(({ title }) => title === text))
      clients.unshift(
        suggestClient(domain, text, text, { detail: 'As typed', rank: Rank.UNKNOWN }),
      );
    clients.push(...(await findDescriptorRejections(search, domain, text)));
  }
  if (isTruncated)
    clients.push({
      ...suggestMore('limits', { domain, search: '' }, ''),
      title: 'Some rules were not searched',
      detail: 'Type more of the descriptor, as in route=login,user=ann',
    });
  return clients;
}

function hasAddress({ title }: Suggestion): boolean {
  return listEntries(title).some(({ key }) => isAddressKey(key));
}
