/** Orders suggestions by how well they match the text, and only then by activity. */
import { isAddressKey, listAddressForms } from '../../core/envoy-addresses.ts';
import { parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Entry } from '../../core/rules/request.ts';

/** The list has this many partial matches at most. Exact matches are never cut. */
const PARTIAL_MATCHES_MAX = 10;
/** Any text is an idle client of each rule for any value. The rest of these follow the partial matches, which exist. */
const LEADING_GUESSES_MAX = 3;

/** Best first. */
export const Match = {
  /** The text is the name of a domain or a limit, or a whole descriptor. */
  NAME: 0,
  /** The text is the client's ID or address, or a key or value of a rule. */
  EXACT: 1,
  /** The text is one of several values that identify the client, or differs from a name only in letter case. */
  WORD: 2,
  PREFIX: 3,
  SUBSTRING: 4,
  /** A link to more results, which is never cut. */
  MORE: 5,
} as const;
export type Match = (typeof Match)[keyof typeof Match];

/** Most relevant first. `KNOWN` is a rule, a domain, or a client with a record or a block. */
export const Activity = {
  LOCKED_OUT: 0,
  REJECTED: 1,
  USED: 2,
  KNOWN: 3,
  UNKNOWN: 4,
  IDLE: 5,
  NONE: 6,
} as const;
export type Activity = (typeof Activity)[keyof typeof Activity];

export interface Suggestion {
  readonly view: 'customer' | 'customers' | 'limits' | 'live';
  readonly params: {
    readonly domain: string;
    readonly descriptor?: string;
    readonly search?: string;
  };
  readonly title: string;
  readonly detail: string;
  readonly match: Match;
  readonly activity: Activity;
}

/** Whether Enter may open the suggestion unseen. A client's page has a Block button, so its name must match exactly. */
export function isSafeDefault({ view, match }: Suggestion): boolean {
  return view !== 'customer' || match <= Match.EXACT;
}

/** Returns how well the best of `names` matches, if none is identical to the text. */
export function matchPartially(names: readonly string[], text: string): Match {
  const [needle, lowercase] = [text.toLowerCase(), names.map((name) => name.toLowerCase())];
  if (lowercase.includes(needle)) return Match.WORD;
  return lowercase.some((name) => name.startsWith(needle)) ? Match.PREFIX : Match.SUBSTRING;
}

export function matchClient(descriptor: string, text: string): Match {
  if (descriptor === text) return Match.NAME;
  const values = listEntries(descriptor).map(({ value }) => value);
  if (!listAddressForms(text).some((form) => values.includes(form)))
    return matchPartially([descriptor, ...values], text);
  return values.length === 1 ? Match.EXACT : Match.WORD;
}

/**
 * Treats `acme` as an exact match for `ACME` if it is the only such client, and nothing shows that a client `ACME` exists.
 * A rule for any value makes every text a client, so Enter would otherwise open a page whose Block stops nobody.
 */
export function promoteOtherCase(
  found: readonly Suggestion[],
  text: string,
): readonly Suggestion[] {
  const clients = found.filter(
    ({ view, activity }) => view === 'customer' && activity < Activity.IDLE,
  );
  const twins = clients.filter(({ title }) => {
    const [entry, second] = listEntries(title);
    const names = second === undefined ? [title, entry?.value ?? ''] : [];
    return names.some((name) => name.toLowerCase() === text.toLowerCase());
  });
  const pages = new Set(twins.map(({ params }) => JSON.stringify(params)));
  const mayHaveOthers = found.some(({ view }) => view === 'customers');
  if (pages.size !== 1 || mayHaveOthers || clients.some(({ match }) => match <= Match.EXACT))
    return found;
  return found.map((item) => (twins.includes(item) ? { ...item, match: Match.EXACT } : item));
}

/** Merges the suggestions for the same page, sorts them, and cuts the partial matches. */
export function rankSuggestions(
  found: readonly Suggestion[],
  text: string,
): { readonly suggestions: readonly Suggestion[]; readonly isCut: boolean } {
  const pages = new Map<string, Suggestion>();
  for (const suggestion of found.toSorted((a, b) => a.activity - b.activity)) {
    const key = JSON.stringify([suggestion.view, suggestion.params]);
    const first = pages.get(key) ?? suggestion;
    pages.set(key, { ...first, match: Math.min(first.match, suggestion.match) as Match });
  }
  const merged = [...pages.values()].map((suggestion) => ({
    suggestion,
    entries: listEntries(suggestion.params.descriptor ?? ''),
  }));
  const ranked = merged
    .map((item) => ({
      ...item,
      activity: inheritActivity(item, merged, text, true),
      keyActivity: inheritActivity(item, merged, text, false),
    }))
    .sort(
      (a, b) =>
        a.suggestion.match - b.suggestion.match ||
        a.activity - b.activity ||
        a.entries.length - b.entries.length ||
        a.keyActivity - b.keyActivity ||
        matchClient(a.suggestion.title, text) - matchClient(b.suggestion.title, text),
    );
  const trailing = ranked
    .filter(
      ({ suggestion: { view, match }, activity }) =>
        view === 'customer' && match === Match.EXACT && activity > Activity.KNOWN,
    )
    .filter(({ entries }) => !entries.some(({ key }) => isAddressKey(key)))
    .slice(LEADING_GUESSES_MAX);
  const sorted = [...ranked.filter((item) => !trailing.includes(item)), ...trailing].map(
    ({ suggestion }) => suggestion,
  );
  const isPartial = ({ match }: Suggestion): boolean => match > Match.EXACT && match < Match.MORE;
  const cut = new Set(sorted.filter(isPartial).slice(PARTIAL_MATCHES_MAX));
  return { suggestions: sorted.filter((item) => !cut.has(item)), isCut: cut.size > 0 };
}

interface Parsed {
  readonly suggestion: Suggestion;
  readonly entries: readonly Entry[];
}

/**
 * A client is as active as its longer descriptors, and with `joinsForms` an address is as active as its other forms. So
 * the whole client comes first, and Enter does not lead to a block or a plan for only a part of its traffic.
 */
function inheritActivity(
  { suggestion, entries: [own, second] }: Parsed,
  all: readonly Parsed[],
  text: string,
  joinsForms: boolean,
): number {
  const { view, match, params, activity, title } = suggestion;
  if (view !== 'customer' || match > Match.EXACT || own === undefined || second !== undefined)
    return activity;
  const isAddress = joinsForms && isAddressKey(own.key) && matchClient(title, text) === Match.EXACT;
  const related = all.filter(
    ({ suggestion: other, entries }) =>
      other.view === 'customer' &&
      other.params.domain === params.domain &&
      entries.some(({ key, value }) =>
        isAddress && other.match <= Match.WORD
          ? isAddressKey(key)
          : key === own.key && value === own.value,
      ),
  );
  return Math.min(activity, ...related.map((other) => other.suggestion.activity));
}

function listEntries(descriptor: string): readonly Entry[] {
  return parseDescriptor(descriptor)?.entries ?? [];
}
