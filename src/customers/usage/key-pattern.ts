/** Builds the glob pattern with which Redis filters a SCAN. */

export function escapeGlob(text: string): string {
  return text.replace(/[*?[\]\\]/g, '\\$&');
}

/** Returns one pattern that matches every key that starts with one of `prefixes`. The list must not be empty. */
export function buildKeyPattern(prefixes: readonly string[]): string {
  // Comparing code points avoids splitting a surrogate pair.
  const texts = prefixes.map((prefix) => Array.from(prefix));
  const head = findCommonStart(texts);
  const tail = findCommonStart(texts.map((text) => text.slice(head.length).toReversed()));
  const parts = [head, tail.toReversed()].map((part) => escapeGlob(part.join('')));
  return tail.length === 0 ? `${parts[0]}*` : `${parts.join('*')}*`;
}

function findCommonStart([
  first = [],
  ...others
]: readonly (readonly string[])[]): readonly string[] {
  const length = first.findIndex((character, at) => others.some((text) => text[at] !== character));
  return length < 0 ? first : first.slice(0, length);
}
