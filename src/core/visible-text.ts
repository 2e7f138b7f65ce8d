/**
 * Makes untrusted text safe for a terminal. Characters that could end the line, control the screen or change the text
 * direction are escaped. Everything else, including backslashes, is unchanged so that keys can be copied.
 */

/** Controls (C0, DEL, C1), zero-width and bidirectional marks, line and paragraph separators. */
const INVISIBLE =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern must match them
  /[\0-\x1f\x7f-\x9f\u061c\u200b-\u200f\u2028-\u202e\u2060\u2066-\u2069\ufeff]/g;

const SHORT_ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

export function escapeInvisible(text: string): string {
  return text.replace(
    INVISIBLE,
    (character) =>
      SHORT_ESCAPES[character] ?? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Keeps the first `lengthMax` UTF-16 code units, and appends an ellipsis if any were cut. */
export function truncate(text: string, lengthMax: number): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text;
}

export function quoteForShell(argument: string): string {
  if (/^[\w=.,/:+@-]+$/.test(argument)) return argument;
  if (escapeInvisible(argument) === argument) return `'${argument.replaceAll("'", "'\\''")}'`;
  // Inside $'…', the shell turns the escapes back into the invisible characters. An apostrophe is written in
  // octal, because dash lacks this syntax: it would end the quotation at \' and run the rest.
  return `$'${escapeInvisible(argument.replaceAll('\\', '\\\\').replaceAll("'", '\\047'))}'`;
}
