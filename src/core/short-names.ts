/**
 * Shortens the names that Envoy Gateway generates, for people to read. It names a route or a header match with an entry
 * whose value repeats its key. expand-names.ts reverses this.
 */

/**
 * Matches `KEY=KEY` in a descriptor and `KEY_KEY` in a rule's path, if the key contains a slash or looks like `rule-0`.
 * Other keys keep their value, because `user` would not read as the client `user=user`.
 */
const REPEATED_KEY =
  /(?<=^|[\s.,'(])((?:[\w-]{1,63}\/|rule-\d)[^\s,=]{0,500}?)[=_]\1(?=$|[\s.,:')])/g;

export function shortenNames(text: string): string {
  return text.replace(REPEATED_KEY, '$1');
}
