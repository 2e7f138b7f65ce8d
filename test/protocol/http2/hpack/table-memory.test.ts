/** The size limit of the dynamic table counts string bytes. This test measures its real memory. */
// @module-tag slow
import { beforeAll, expect, it } from 'vitest';
import { HpackDecoder } from '../../../../src/protocol/http2/hpack/decoder.ts';
import { FieldList } from '../../../support/field-list.ts';
import { measureMemoryBytes } from '../../memory.ts';

const TABLE_BYTES_MAX = 4096;
const TABLES = 100;
/** 4 KiB of the shortest fields take 12.7 KiB as objects. */
const MEMORY_BYTES_MAX = 16 * 1024;

/** Encodes a literal with incremental indexing. Each string must have fewer than 127 or at least 254 bytes. */
function literal(name: Uint8Array, value: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from([0x40]), withLength(name), withLength(value)]);
}

function withLength(text: Uint8Array): Buffer {
  const rest = text.length - 127;
  const length = rest < 0 ? [text.length] : [0x7f, (rest & 0x7f) | 0x80, rest >> 7];
  return Buffer.concat([Buffer.from(length), text]);
}

const LONG = Buffer.alloc(4000, 0x61);
const SHORT = Buffer.from('ab');

const BLOCKS = [
  ['a long value', literal(SHORT, LONG)],
  ['a long name', literal(LONG, SHORT)],
  ['a long name whose value is malformed', literal(LONG, Buffer.from(' '))],
  ['a long value that is malformed', literal(SHORT, Buffer.concat([LONG, Buffer.from('\r')]))],
  ['a long name that is malformed', literal(Buffer.concat([LONG, Buffer.from('A')]), SHORT)],
  ['short fields', Buffer.concat(Array.from({ length: 113 }, () => literal(SHORT, SHORT)))],
] as const;

const filled = new Map<string, { decoders: HpackDecoder[]; bytes: number }>();

// A measurement collects the whole heap, so each one is also the baseline of the next.
beforeAll(async () => {
  const cases = BLOCKS.map(([name, block]) => {
    const decoders = Array.from({ length: TABLES }, () => new HpackDecoder(TABLE_BYTES_MAX));
    return { name, block, decoders };
  });
  let before = await measureMemoryBytes();
  for (const { name, block, decoders } of cases) {
    for (const decoder of decoders) {
      decoder.decode(block, 0, block.length, new FieldList(TABLE_BYTES_MAX));
    }
    const after = await measureMemoryBytes();
    filled.set(name, { decoders, bytes: (after - before) / TABLES });
    before = after;
  }
});

it.each(BLOCKS)('a full table uses at most 4× its size limit: %s', (name) => {
  const { decoders = [], bytes } = filled.get(name) ?? {};
  expect(decoders.every(({ tableBytes }) => tableBytes > 4000)).toBe(true);
  expect(bytes).toBeLessThan(MEMORY_BYTES_MAX);
});
