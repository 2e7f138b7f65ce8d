/** Finds the values that an edit can move from one wildcard to another, such as from `/api/*` to `*.json`. */
import { compileWildcard, type Wildcard } from '../../core/rules/wildcard.ts';

/**
 * Yields each old wildcard with the new ones that can take values from it: those that precede it now, but did not
 * before. Two plain prefixes are left out, because they overlap only if one contains the other's own sample.
 */
export function* listRivals(
  old: Iterable<string>,
  next: Iterable<string>,
): Generator<readonly [Wildcard, readonly Wildcard[]]> {
  const all = new Map(
    Array.from(next, (text, rank) => [text, { wildcard: compileWildcard(text), rank }]),
  );
  const nonPrefixes = new Map([...all].filter(([text]) => !isPrefix(text)));
  for (const text of old) {
    const ownRank = all.get(text)?.rank ?? Infinity;
    const rivals: Wildcard[] = [];
    for (const { wildcard, rank } of (isPrefix(text) ? nonPrefixes : all).values()) {
      if (rank >= ownRank) break;
      rivals.push(wildcard);
    }
    all.delete(text);
    nonPrefixes.delete(text);
    if (rivals.length > 0) yield [compileWildcard(text), rivals];
  }
}

function isPrefix(pattern: string): boolean {
  return pattern.indexOf('*') === pattern.length - 1;
}

/**
 * Returns null if no value matches both wildcards. Otherwise, the first result is a pattern whose values match both. The
 * others are values in which the prefix and the suffix share characters, such as `/a/b` for `/a/*` and a suffix `/b`.
 * Unless a wildcard has a middle piece, the results cover all common values.
 */
export function intersectWildcards(a: Wildcard, b: Wildcard): string[] | null {
  const prefix = a.prefix.length > b.prefix.length ? a.prefix : b.prefix;
  if (!prefix.startsWith(prefix === a.prefix ? b.prefix : a.prefix)) return null;
  const suffix = a.suffix.length > b.suffix.length ? a.suffix : b.suffix;
  if (!suffix.endsWith(suffix === a.suffix ? b.suffix : a.suffix)) return null;
  const results = [[prefix, ...a.middle, ...b.middle, suffix].join('*')];
  for (let shared = 1; shared <= Math.min(prefix.length, suffix.length); shared += 1)
    if (prefix.endsWith(suffix.slice(0, shared))) results.push(prefix + suffix.slice(shared));
  return results;
}
