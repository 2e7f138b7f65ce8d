/** Orders suggestions by evidence, and selects the one that Enter opens. */
import { coversValue, isAddressKey, listAddressForms } from '../../core/envoy-addresses.ts';
import { parseNetwork } from '../../core/rules/networks.ts';
import { parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Entry } from '../../core/rules/request.ts';

/** The list has this many partial matches at most. Other suggestions are never cut. */
const PARTIAL_MATCHES_MAX = 10;

/** Best first. */
export const Rank = {
  /** The text is the name of a domain or a limit. */
  NAME: 0,
  NAME_IN_OTHER_CASE: 1,
  /** The four kinds of evidence that a client with exactly this value exists. `KNOWN` is a record or an override. */
  LOCKED_OUT: 2,
  REJECTED: 3,
  USED: 4,
  KNOWN: 5,
  /** Partial matches. `WORD` is a key or value of a rule, or a client's value in another letter case. */
  WORD: 6,
  PREFIX: 7,
  SUBSTRING: 8,
  /** A link to more results. */
  MORE: 9,
  /** Guesses: a rule for any value makes every text a descriptor. `IDLE` requires that all evidence could be read. */
  UNKNOWN: 10,
  IDLE: 11,
} as const;
export type Rank = (typeof Rank)[keyof typeof Rank];

export interface Suggestion {
  readonly view: 'customer' | 'customers' | 'limits' | 'live';
  readonly params: {
    readonly domain: string;
    readonly descriptor?: string;
    readonly search?: string;
  };
  readonly title: string;
  readonly detail: string;
  readonly rank: Rank;
  /** The descriptors of the client's latest rejected request. */
  readonly request?: readonly string[];
}

export interface Ranking {
  readonly suggestions: readonly Suggestion[];
  /** Whether Enter may open the first suggestion unseen: it is a name, or the only client with evidence. */
  readonly hasDefault: boolean;
  readonly isCut: boolean;
}

export function hasEvidence({ rank }: Pick<Suggestion, 'rank'>): boolean {
  return rank >= Rank.LOCKED_OUT && rank <= Rank.KNOWN;
}

export function rankName(name: string, text: string): Rank {
  if (name === text) return Rank.NAME;
  const rank = rankPartialMatch([name], text);
  return rank === Rank.WORD ? Rank.NAME_IN_OTHER_CASE : rank;
}

export function rankPartialMatch(names: readonly string[], text: string): Rank {
  const [needle, lowercase] = [text.toLowerCase(), names.map((name) => name.toLowerCase())];
  if (lowercase.includes(needle)) return Rank.WORD;
  return lowercase.some((name) => name.startsWith(needle)) ? Rank.PREFIX : Rank.SUBSTRING;
}

/** Evidence counts only for a descriptor that has the text exactly. */
export function rankClient(descriptor: string, text: string, rank: Rank): Rank {
  if (!hasEvidence({ rank }) || findSoughtEntries(descriptor, text).length > 0) return rank;
  return rankPartialMatch([descriptor, ...listEntries(descriptor).map(({ value }) => value)], text);
}

/** Returns the entries that have the text as their value or in their network, or all entries of a typed descriptor. */
export function findSoughtEntries(descriptor: string, text: string): readonly Entry[] {
  const [entries, forms] = [listEntries(descriptor), listAddressForms(text)];
  const found = entries.filter(
    ({ key, value }) => forms.includes(value) || (isAddressKey(key) && coversValue(value, text)),
  );
  const typed = text.includes('=') ? listEntries(text) : [];
  return found.length === 0 && containsAll(entries, typed) ? typed : found;
}

/** Merges the suggestions for the same page, sorts them, and cuts the partial matches. Equals keep their order. */
export function rankSuggestions(found: readonly Suggestion[], text: string): Ranking {
  const pages = new Map<string, Suggestion>();
  for (const suggestion of found.toSorted((a, b) => a.rank - b.rank)) {
    const key = JSON.stringify([suggestion.view, suggestion.params]);
    if (!pages.has(key)) pages.set(key, suggestion);
  }
  const sorted = [...pages.values()];
  const isName = sorted[0] !== undefined && sorted[0].rank <= Rank.NAME_IN_OTHER_CASE;
  const first = isName ? sorted[0] : findOnlyClient(sorted.filter(hasEvidence), text);
  const partial = sorted.filter(({ rank }) => rank >= Rank.WORD && rank < Rank.MORE);
  const cut = new Set(partial.slice(PARTIAL_MATCHES_MAX));
  const rest = sorted.filter((item) => item !== first && !cut.has(item));
  return {
    suggestions: first === undefined ? rest : [first, ...rest],
    hasDefault: first !== undefined,
    isCut: cut.size > 0,
  };
}

/**
 * Returns the shortest descriptor that the strongest evidence contains, if all others belong to the same client. They do if
 * they contain that descriptor, came in the same request, or are forms of one address.
 */
function findOnlyClient(clients: readonly Suggestion[], text: string): Suggestion | undefined {
  const [strongest] = clients;
  if (strongest === undefined) return undefined;
  if (clients.some(({ params }) => params.domain !== strongest.params.domain)) return undefined;
  const parse = ({ title }: Suggestion): readonly Entry[] => listEntries(title);
  const [shortest = strongest] = clients
    .filter((client) => containsAll(parse(strongest), parse(client)))
    .sort((a, b) => parse(a).length - parse(b).length);
  const isSameClient = (other: Suggestion): boolean =>
    containsAll(parse(other), parse(shortest)) || strongest.request?.includes(other.title) === true;
  return parseNetwork(text) !== null || clients.every(isSameClient) ? shortest : undefined;
}

function containsAll(entries: readonly Entry[], wanted: readonly Entry[]): boolean {
  return wanted.every(({ key, value }) =>
    entries.some((entry) => entry.key === key && entry.value === value),
  );
}

export function listEntries(descriptor: string): readonly Entry[] {
  return parseDescriptor(descriptor)?.entries ?? [];
}
