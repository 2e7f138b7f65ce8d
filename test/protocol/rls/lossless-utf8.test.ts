import { isUtf8 } from 'node:buffer';
import { describe, expect, it } from 'vitest';
import type { Entry } from '../../../src/core/rules/request.ts';
import { decodeRateLimitRequest } from '../../../src/protocol/rls/decode-request.ts';
import { anyCharacter, fc } from '../../support/seeded.ts';
import { decodeStringNaively } from './naive-decoder.ts';
import { bytesField, concat, hex } from './wire-bytes.ts';

/** Decodes a request whose only descriptor has these fields, and returns its entries. */
function decodeEntries(fields: Uint8Array): readonly Entry[] {
  return decodeRateLimitRequest(bytesField(2, fields)).descriptors[0]?.entries ?? [];
}

describe('entry values with invalid UTF-8', () => {
  const long = new Uint8Array(100).fill(97);
  const cases: [name: string, bytes: Uint8Array, text: string][] = [
    ['a byte alone', hex('80'), '\udc80'],
    ['between letters', hex('62 ff 62'), 'b\udcffb'],
    ['an overlong slash', hex('c0 af'), '\udcc0\udcaf'],
    ['an encoded surrogate', hex('ed a0 80'), '\udced\udca0\udc80'],
    ['an encoded surrogate from the escape range', hex('ed b3 bf'), '\udced\udcb3\udcbf'],
    ['a code point above U+10FFFF', hex('f4 90 80 80'), '\udcf4\udc90\udc80\udc80'],
    ['a truncated character', hex('e2 82'), '\udce2\udc82'],
    ['a character interrupted by another', hex('e2 82 61'), '\udce2\udc82a'],
    ['beside characters of all lengths', hex('c3 a9 ff e2 82 ac f0 9f 98 80'), 'é\udcff€😀'],
    ['beside the replacement character', hex('ef bf bd ff'), '\ufffd\udcff'],
    ['at the end of a long value', concat(long, hex('ff')), `${'a'.repeat(100)}\udcff`],
  ];
  it.each(cases)('decode to lone surrogates: %s', (_name, bytes, text) => {
    const latin1 = Buffer.from(bytes).toString('latin1');
    const expected = [{ key: '', value: text, bytes: latin1 }];
    expect(decodeEntries(bytesField(1, bytesField(2, bytes)))).toEqual(expected);
  });

  it('decode without loss and never collide with a valid string', { tags: 'slow' }, async () => {
    const piece = fc.oneof(
      fc.constantFrom('80', 'bf', 'c3', 'a9', 'ed', 'a0', 'e2', '82', 'f0', '9f', 'ff').map(hex),
      fc
        .string({ unit: anyCharacter, maxLength: 2 })
        .map((text) => new Uint8Array(Buffer.from(text))),
    );
    const value = fc.array(piece, { maxLength: 12 }).map((pieces) => concat(...pieces));
    const read = (bytes: Uint8Array): Entry =>
      decodeEntries(bytesField(1, bytesField(2, bytes)))[0] as Entry;
    await fc.assert(
      fc.property(value, value, (first, second) => {
        const [firstEntry, secondEntry] = [read(first), read(second)];
        expect(firstEntry.value).toBe(decodeStringNaively(first));
        expect(firstEntry.value === secondEntry.value).toBe(Buffer.from(first).equals(second));
        expect(firstEntry.bytes).toBe(
          isUtf8(first) ? undefined : Buffer.from(first).toString('latin1'),
        );
      }),
      { numRuns: 5000 },
    );
  });

  it('keep the raw bytes only for the last value of an entry', () => {
    const entries = ['12 01 ff', '12 01 61', '12 01 ff 12 01 61', '12 01 61 12 01 ff', ''];
    const fields = entries.map((entry) => bytesField(1, hex(entry)));
    expect(decodeEntries(concat(...fields))).toEqual([
      { key: '', value: '\udcff', bytes: '\u00ff' },
      { key: '', value: 'a' },
      { key: '', value: 'a' },
      { key: '', value: '\udcff', bytes: '\u00ff' },
      { key: '', value: '' },
    ]);
  });
});
