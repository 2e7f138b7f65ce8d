/**
 * Remembers the last Huffman-coded `:path` of any connection. Envoy never adds that field to the HPACK table, so every
 * call spells out the same method name.
 */
import type { HeaderField } from './header-field.ts';

/** Longer paths name no method of Weir. */
const BYTES_MAX = 128;

const encoded = new Uint8Array(BYTES_MAX);
let encodedLength = 0;
let lastField: HeaderField | null = null;

/** Returns the last field if bytes[start, end) is its encoded value, and otherwise null. */
export function findLastPath(bytes: Uint8Array, start: number, end: number): HeaderField | null {
  const length = end - start;
  if (length !== encodedLength) return null;
  for (let i = 0; i < length; i++) if (encoded[i] !== bytes[start + i]) return null;
  return lastField;
}

export function rememberPath(
  bytes: Uint8Array,
  start: number,
  end: number,
  field: HeaderField,
): void {
  if (end - start > BYTES_MAX) return;
  encoded.set(bytes.subarray(start, end));
  encodedLength = end - start;
  lastField = field;
}
