/** Reads code blocks from the manual, so that tests can run them. */
import { readFileSync } from 'node:fs';

/** Returns the first code block of `page` (relative to docs/) that contains `text`. Throws if there is none. */
export function readCodeBlock(page: string, text: string): string {
  const markdown = readFileSync(new URL(`../../../docs/${page}`, import.meta.url), 'utf8');
  const blocks = Array.from(
    markdown.matchAll(/^ *```\w*\n(.*?)^ *```$/gms),
    ([, body = '']) => body,
  );
  const block = blocks.find((body) => body.includes(text));
  if (block === undefined) throw new Error(`docs/${page} has no code block that contains ${text}`);
  return block;
}

/** Parses whitespace-separated `NAME=value` assignments. */
export function parseAssignments(text: string): Record<string, string> {
  return Object.fromEntries(
    Array.from(text.matchAll(/([A-Z_]+)=(\S+)/g), ([, name = '', value = '']) => [name, value]),
  );
}
