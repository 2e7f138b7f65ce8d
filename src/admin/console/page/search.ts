/** Suggests console pages for a search query, such as `acme`, `api acme` or `customer=acme`. */
import { formatDescriptor, parseDescriptor } from '../../../core/rules/parse-descriptor.ts';
import type { GetCallerResponse, RefusedKey } from '../../../gen/weir/admin/v1/admin_pb.ts';
import { adminApi, customerApi, describeError, ruleApi } from './api.ts';
import { formatRecord, groupDigits } from './format.ts';
import { formatLink } from './route.ts';

/** These limit the API calls of one search. A guess is a descriptor built from the query, such as `user=acme`. */
const DOMAINS_SEARCHED_MAX = 8;
const GUESSES_MAX = 8;
const MATCHES_PER_SOURCE = 5;
const SUGGESTIONS_MAX = 10;

/** Suggestions are sorted in this order. */
const Rank = { EXACT: 0, KNOWN: 1, RULE: 2, GUESS: 3 } as const;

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
      findInRules(domain, text, searchedDomains.length, signal).catch(noteFailure),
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

/** Finds matching rules. Also guesses descriptors: the text itself, and `KEY=text` for each top-level key. */
async function findInRules(
  domain: string,
  text: string,
  domainCount: number,
  signal: AbortSignal,
): Promise<Suggestion[]> {
  const { rules, clientKeys } = await ruleApi.listRules(
    { domain, search: text, pageSize: MATCHES_PER_SOURCE },
    { signal },
  );
  const typedEntries = text.includes('=') ? parseDescriptor(text)?.entries : undefined;
  const guesses = [
    ...(typedEntries ? [typedEntries] : []),
    ...clientKeys
      .map((key) => [{ key, value: text }])
      .filter(([entry]) => entry?.key !== typedEntries?.[0]?.key),
  ];
  const probes = guesses
    .slice(0, Math.ceil(GUESSES_MAX / domainCount))
    .map(async (entries): Promise<Suggestion[]> => {
      const { counters } = await adminApi.getCounters(
        { target: { domain, entries: [...entries] } },
        { signal },
      );
      const descriptor = formatDescriptor(entries);
      if (counters.some(({ isOver, isTrial }) => isOver && !isTrial))
        return [suggestClient(domain, descriptor, 'Over the limit', text)];
      if (counters.some(({ used = 0 }) => used > 0))
        return [suggestClient(domain, descriptor, 'Has usage', text)];
      const detail = counters.length === 0 ? 'No limit applies' : 'Look up';
      const isTypedDescriptor = entries === typedEntries && counters.length > 0;
      // Text with `=` is probably a whole descriptor, so a `KEY=text` guess without usage is dropped.
      if (typedEntries !== undefined && entries !== typedEntries) return [];
      return [
        {
          ...suggestClient(domain, descriptor, detail, text),
          rank: isTypedDescriptor ? Rank.EXACT : Rank.GUESS,
        },
      ];
    });
  const ruleMatches = rules.map(({ descriptor, name, path, allows }) => ({
    href: formatLink('limits', { domain, search: name || path }),
    domain,
    title: name === '' ? descriptor : `${descriptor} (${name})`,
    detail: `Rule, ${groupDigits(allows) || 'unlimited'}`,
    rank: Rank.RULE,
  }));
  return [...(await Promise.all(probes)).flat(), ...ruleMatches];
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
