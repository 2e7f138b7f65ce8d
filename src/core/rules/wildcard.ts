/** In a pattern, `*` matches zero or more characters. Everything else is literal. */

export interface Wildcard {
  readonly pattern: string;
  readonly prefix: string;
  readonly suffix: string;
  /** Literal pieces between two stars, in order. */
  readonly middle: readonly string[];
}

export function isWildcard(text: string): boolean {
  return text.includes('*');
}

/** Splits a pattern once, so that a match only compares literal pieces. `pattern` must contain `*`. */
export function compileWildcard(pattern: string): Wildcard {
  const pieces = pattern.split('*');
  return {
    pattern,
    prefix: pieces[0] as string,
    suffix: pieces[pieces.length - 1] as string,
    middle: pieces.slice(1, -1).filter((piece) => piece !== ''),
  };
}

/**
 * Tests the entire text. Taking the leftmost occurrence of each middle piece is enough, because an earlier occurrence
 * never prevents a later piece from matching.
 */
export function matchesWildcard(wildcard: Wildcard, text: string): boolean {
  if (!matchesPrefixAndSuffix(wildcard, text)) return false;
  const { prefix, suffix, middle } = wildcard;
  const end = text.length - suffix.length;
  let from = prefix.length;
  for (const piece of middle) {
    const index = text.indexOf(piece, from);
    if (index < 0 || index + piece.length > end) return false;
    from = index + piece.length;
  }
  return true;
}

export function matchesPrefixAndSuffix({ prefix, suffix }: Wildcard, text: string): boolean {
  return (
    text.length >= prefix.length + suffix.length && text.startsWith(prefix) && text.endsWith(suffix)
  );
}
