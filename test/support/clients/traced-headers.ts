/** Encodes header blocks as a tracing Envoy does: every call adds a new `traceparent` to the HPACK table. */
import { createHash } from 'node:crypto';
import { computeHuffmanLength, encodeHuffman } from '../../../src/protocol/http2/hpack/huffman.ts';
import type { Fields } from './http2-frames.ts';

/** Two size updates, to 0 and back to 4,096 bytes, which empty the HPACK table (RFC 7541, 4.3). */
export const CLEAR_TABLE = Buffer.of(0x20, 0x3f, 0xe1, 0x1f);
/** The index of the newest entry of the dynamic table. */
const NEWEST = 62;
/** More trace IDs would evict the other fields. */
const CALLS = 30;

/** The string must have fewer than 127 bytes. */
export function encodeHuffmanString(text: string): Buffer {
  const bytes = Buffer.alloc(1 + computeHuffmanLength(text));
  bytes[0] = 0x80 | (bytes.length - 1);
  encodeHuffman(text, bytes, 1);
  return bytes;
}

/** Encodes a field that enters the table. */
export function encodeIndexedLiteral([name, value]: readonly [string, string]): Buffer {
  return Buffer.concat([Buffer.of(0x40), encodeHuffmanString(name), encodeHuffmanString(value)]);
}

export function buildTraceparent(call: number): string {
  const id = createHash('sha256').update(String(call)).digest('hex');
  return `00-${id.slice(0, 32)}-${id.slice(32, 48)}-00`;
}

/** Returns the blocks of consecutive calls, which a connection can repeat. The first block replaces the table. */
export function encodeTracedBlocks(fields: Fields): Buffer[] {
  const first: Fields = [...fields, ['traceparent', buildTraceparent(0)]];
  return Array.from({ length: CALLS }, (_, call) => {
    if (call === 0) return Buffer.concat([CLEAR_TABLE, ...first.map(encodeIndexedLiteral)]);
    const indexes = fields.map((_field, i) => 0x80 | (NEWEST + call + fields.length - 1 - i));
    const value = encodeHuffmanString(buildTraceparent(call));
    return Buffer.concat([Buffer.of(...indexes, 0x40 | NEWEST), value]);
  });
}
