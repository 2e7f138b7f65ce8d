/**
 * An HPACK encoder (RFC 7541) without a dynamic table. Its blocks do not depend on connection state, so the few
 * distinct response blocks are encoded once and reused on every connection.
 */
import { computeHuffmanLength, encodeHuffman } from './huffman.ts';
import { STATIC_FIELDS } from './tables.ts';

/** The maximum encoded size of a length or static index: a prefix byte and five continuation bytes. */
const INTEGER_BYTES_MAX = 6;

/** These maps give the static table index for a name (its first entry) and for a `name=value` pair. */
const NAME_INDEXES = new Map<string, number>();
const FIELD_INDEXES = new Map<string, number>();
for (const [i, field] of STATIC_FIELDS.entries()) {
  if (!NAME_INDEXES.has(field.name)) NAME_INDEXES.set(field.name, i + 1);
  FIELD_INDEXES.set(`${field.name}=${field.value}`, i + 1);
}

/** Names must be lowercase, and all strings must be Latin-1. */
export function encodeHeaders(fields: readonly (readonly [string, string])[]): Uint8Array {
  let bytesMax = 0;
  for (const [name, value] of fields)
    bytesMax += name.length + value.length + 3 * INTEGER_BYTES_MAX;
  const out = new Uint8Array(bytesMax);
  let offset = 0;
  for (const [name, value] of fields) offset = encodeField(name, value, out, offset);
  return out.slice(0, offset);
}

function encodeField(name: string, value: string, out: Uint8Array, offset: number): number {
  const fieldIndex = FIELD_INDEXES.get(`${name}=${value}`);
  if (fieldIndex !== undefined) return encodeInteger(fieldIndex, 0x80, 0x7f, { out, offset });
  const nameIndex = NAME_INDEXES.get(name) ?? 0;
  offset = encodeInteger(nameIndex, 0x00, 0x0f, { out, offset });
  if (nameIndex === 0) offset = encodeString(name, out, offset);
  return encodeString(value, out, offset);
}

/** Uses Huffman coding if it is shorter. */
function encodeString(text: string, out: Uint8Array, offset: number): number {
  const huffmanBytes = computeHuffmanLength(text);
  if (huffmanBytes < text.length) {
    return encodeHuffman(text, out, encodeInteger(huffmanBytes, 0x80, 0x7f, { out, offset }));
  }
  offset = encodeInteger(text.length, 0x00, 0x7f, { out, offset });
  for (let i = 0; i < text.length; i++) out[offset++] = text.charCodeAt(i);
  return offset;
}

interface Cursor {
  readonly out: Uint8Array;
  readonly offset: number;
}

function encodeInteger(value: number, pattern: number, mask: number, cursor: Cursor): number {
  const { out } = cursor;
  let { offset } = cursor;
  if (value < mask) {
    out[offset++] = pattern | value;
    return offset;
  }
  out[offset++] = pattern | mask;
  let rest = value - mask;
  for (; rest >= 0x80; rest >>>= 7) out[offset++] = (rest & 0x7f) | 0x80;
  out[offset++] = rest;
  return offset;
}
