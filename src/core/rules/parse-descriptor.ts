/** The `key=value,key=value` notation for descriptors. */
import { createDescriptor, type Descriptor, type Entries, type Entry } from './request.ts';

/**
 * The first `=` of an entry ends its key, and an entry without `=` has an empty value. `\,` and `\\` escape a comma and
 * a backslash. Spaces after a comma are ignored. Returns null if an entry has no key.
 */
export function parseDescriptor(text: string): Descriptor | null {
  const entries: Entry[] = [];
  for (const part of splitEscaped(text)) {
    const separator = part.indexOf('=');
    const key = separator === -1 ? part : part.slice(0, separator);
    if (key === '') return null;
    entries.push({ key, value: separator === -1 ? '' : part.slice(separator + 1) });
  }
  return createDescriptor(entries);
}

/** The inverse of `parseDescriptor`. */
export function formatDescriptor(entries: Entries): string {
  let descriptor = '';
  let separator = '';
  for (const { key, value } of entries) {
    const text = value === '' ? key : `${key}=${value}`;
    descriptor += separator + text.replace(/^ |[\\,]/g, '\\$&');
    separator = ',';
  }
  return descriptor;
}

/** The descriptor `*=eve` selects the client `eve`, whichever key carries that value. Returns null for other forms. */
export function findAnyKeyValue(entries: readonly Entry[] = []): string | null {
  const [first] = entries;
  return entries.length === 1 && first?.key === '*' && first.value !== '' ? first.value : null;
}

export function describeInvalidDescriptor(text: string): string {
  return `invalid descriptor '${text}': use key=value,key=value`;
}

function splitEscaped(text: string): string[] {
  if (!/[\\,]/.test(text)) return [text];
  const parts: string[] = [];
  let part = '';
  for (let i = 0; i < text.length; i++) {
    const isEscape = text[i] === '\\' && i + 1 < text.length;
    if (text[i] === ',') {
      parts.push(part);
      part = '';
      while (text[i + 1] === ' ') i += 1;
    } else {
      part += isEscape ? text[++i] : text[i];
    }
  }
  return [...parts, part];
}
