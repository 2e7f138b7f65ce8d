/** Escapes text from limits files for the headers and bodies that clients receive. */

export type Escape = (text: string) => string;

/** A `%` is encoded only before two hex digits, where it would look like an escape. */
const NOT_HEADER_SAFE = /[^\x20-\x7e]+|%(?=[\da-f]{2})/gi;
const JSON_START = /^\s*[[{][\s[{]*"/;
const MARKUP_START = /^\s*</;
const utf8 = new TextEncoder();

/** Percent-encodes the UTF-8 bytes of everything but printable ASCII. */
export function escapeHeader(text: string): string {
  return text.replaceAll(NOT_HEADER_SAFE, (run) =>
    Array.from(
      utf8.encode(run),
      (byte) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`,
    ).join(''),
  );
}

/** Chooses the escaping for values in `body`. Without a content type, the start of the body decides. */
export function chooseBodyEscape(contentType: string | undefined, body: string): Escape {
  if (contentType === undefined) {
    if (JSON_START.test(body)) return escapeJson;
    return MARKUP_START.test(body) ? escapeMarkup : String;
  }
  const mediaType = contentType.replace(/;.*/, '').toLowerCase();
  if (mediaType.includes('json')) return escapeJson;
  return /html|xml/.test(mediaType) ? escapeMarkup : String;
}

/** The result is valid between the quotes of a JSON string. */
function escapeJson(text: string): string {
  return JSON.stringify(text).slice(1, -1);
}

const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
};

/** The result is valid in HTML and XML text, and in quoted attributes. */
function escapeMarkup(text: string): string {
  return text.replaceAll(/[&<>"']/g, (character) => ENTITIES[character] as string);
}
