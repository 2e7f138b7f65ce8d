/** On-disk encodings, and how torn writes are distinguished from corruption. */

import { describe, expect, test } from 'vitest';
import { MalformedBytes } from '../../../../src/quota/ledger/bytes.ts';
import {
  formatSegmentName,
  isTemporaryFile,
  parseSegmentNumber,
} from '../../../../src/quota/peers/storage/file-names.ts';
import {
  readFrame,
  SECTOR_BYTES,
  writeFrameHeader,
} from '../../../../src/quota/peers/storage/frame.ts';
import { decodeIdentity, encodeIdentity } from '../../../../src/quota/peers/storage/identity.ts';
import {
  decodeRecord,
  encodeRecord,
  type LogRecord,
} from '../../../../src/quota/peers/storage/log-record.ts';
import {
  encodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
  scanSegment,
} from '../../../../src/quota/peers/storage/segment.ts';
import {
  decodeSnapshot,
  encodeSnapshot,
} from '../../../../src/quota/peers/storage/snapshot-file.ts';
import { anyCharacter, fc } from '../../../support/seeded.ts';
import { createTestSnapshot, entries, entry } from './support/persists.ts';

const MAX = Number.MAX_SAFE_INTEGER;
const record: LogRecord = {
  term: 3,
  vote: 'a',
  snapshot: { index: 0, term: 0 },
  truncateFrom: null,
  entries: entries(1, 3),
};

describe('a record', () => {
  const count = fc.maxSafeNat();
  const anyRecord = fc
    .record({
      term: count,
      vote: fc.option(fc.string({ minLength: 1, unit: anyCharacter }), { nil: null }),
      snapshot: fc.record({ index: count, term: count }),
      truncateFrom: fc.option(fc.integer({ min: 1, max: MAX }), { nil: null }),
      first: fc.integer({ min: 1, max: 2 ** 50 }),
      logged: fc.array(
        fc.record({ term: count, payload: fc.option(fc.uint8Array(), { nil: null }) }),
      ),
    })
    .map(({ first, logged, ...rest }) => ({
      ...rest,
      entries: logged.map((fields, i) => ({ index: first + i, ...fields })),
    }));

  test('survives a round trip', async () => {
    await fc.assert(
      fc.property(anyRecord, fc.maxSafeNat(), (original, number) => {
        const frame = readFrame(encodeRecord(original, number), 0);
        if ('what' in frame) throw new Error(frame.what);
        expect(frame.number).toBe(number);
        expect(decodeRecord(frame.payload)).toEqual(original);
      }),
    );
  });

  test('throws only MalformedBytes when decoding arbitrary bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array(), (bytes) => {
        try {
          decodeRecord(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(MalformedBytes);
        }
      }),
    );
  });
});

/** Encodes a segment whose records are numbered from 1. */
function encodeSegment(...records: readonly LogRecord[]): Uint8Array {
  const frames = records.map((logRecord, i) => encodeRecord(logRecord, i + 1));
  return new Uint8Array(Buffer.concat([encodeSegmentHeader(1), ...frames]));
}

const oneRecord = encodeSegment(record);
const twoRecords = encodeSegment(record, { ...record, truncateFrom: 2, entries: entries(2, 4) });
const secondOffset = oneRecord.length;

function flipBit(bytes: Uint8Array, position: number): Uint8Array {
  const copy = bytes.slice();
  copy[position] = (copy[position] ?? 0) ^ 1;
  return copy;
}

function zeroRange(bytes: Uint8Array, from: number, to: number): Uint8Array {
  return bytes.slice().fill(0, from, to);
}

describe('a segment', () => {
  test('returns its records with their offsets', () => {
    const { records, damage } = scanSegment(twoRecords, 1);
    expect(damage).toBeNull();
    expect(records.map(({ offset, bytes }) => [offset, bytes])).toEqual([
      [SEGMENT_HEADER_BYTES, secondOffset - SEGMENT_HEADER_BYTES],
      [secondOffset, twoRecords.length - secondOffset],
    ]);
    expect(records[1]?.record.entries).toEqual(entries(2, 4));
  });

  test('is torn if truncated within its last record, and keeps earlier records', {
    tags: 'slow',
  }, () => {
    for (let size = secondOffset + 1; size < twoRecords.length; size++) {
      const { records, damage } = scanSegment(twoRecords.subarray(0, size), 1);
      expect(records).toHaveLength(1);
      expect(damage).toMatchObject({ offset: secondOffset, isTorn: true });
    }
  });

  test('is torn if a sector of its last record is zeroed', () => {
    for (let position = 0; position < twoRecords.length; position += SECTOR_BYTES) {
      const [from, to] = [Math.max(position, secondOffset), position + SECTOR_BYTES];
      if (to <= secondOffset) continue;
      const { records, damage } = scanSegment(zeroRange(twoRecords, from, to), 1);
      expect(records).toHaveLength(1);
      expect(damage, `sector at ${position}`).toMatchObject({ offset: secondOffset, isTorn: true });
    }
  });

  test('is corrupt, not torn, if any bit is flipped', () => {
    for (let position = 0; position < twoRecords.length; position++) {
      const { damage } = scanSegment(flipBit(twoRecords, position), 1);
      // A corrupt length could look like a torn write, but the header CRC catches it.
      expect(damage, `byte ${position}`).toMatchObject({ isTorn: false });
    }
  });

  test.each([
    [512, 1024, SEGMENT_HEADER_BYTES],
    [0, 512, 0],
    [SEGMENT_HEADER_BYTES, 512, SEGMENT_HEADER_BYTES],
  ])('is corrupt if bytes %i to %i, before its last record, are zeroed', (from, to, offset) => {
    const { damage } = scanSegment(zeroRange(twoRecords, from, to), 1);
    expect(damage).toMatchObject({ offset, isTorn: false });
  });

  test.each([
    ['nothing', new Uint8Array(), true],
    ['part of the header', oneRecord.subarray(0, 7), true],
    ['zeros', new Uint8Array(2000), true],
    ['a zeroed first sector', zeroRange(oneRecord, 0, 512), true],
    ['the header of another segment', encodeSegmentHeader(2), false],
  ])('has no valid header if it contains %s', (_name, bytes, isTorn) => {
    expect(scanSegment(bytes, 1)).toMatchObject({ records: [], damage: { offset: 0, isTorn } });
  });

  test('is corrupt if a record has the wrong number', () => {
    const other = Buffer.concat([encodeSegmentHeader(1), encodeRecord(record, 2)]);
    const { damage } = scanSegment(new Uint8Array(other), 1);
    expect(damage).toEqual({
      offset: 20,
      what: 'expected record 1, found record 2',
      isTorn: false,
    });
  });

  test('is corrupt if a valid frame contains an invalid record', () => {
    const frame = writeFrameHeader(new Uint8Array(30).fill(0xff), 1);
    const { damage } = scanSegment(
      new Uint8Array(Buffer.concat([encodeSegmentHeader(1), frame])),
      1,
    );
    expect(damage?.isTorn).toBe(false);
    expect(damage?.what).toContain('the record is malformed: unexpected end of data');
  });

  test('may contain the frame magic inside a payload', () => {
    const magic = new TextDecoder('latin1').decode(encodeRecord(record, 7).subarray(0, 4));
    const segmentWithMagic = encodeSegment({
      ...record,
      entries: [entry(1, 1, magic.repeat(300))],
    });
    expect(scanSegment(segmentWithMagic, 1).records).toHaveLength(1);
    expect(scanSegment(zeroRange(segmentWithMagic, 20, 512), 1).damage).toMatchObject({
      isTorn: true,
    });
  });
});

describe('a snapshot file', () => {
  const file = encodeSnapshot(createTestSnapshot(5, 2));

  test('survives a round trip, even if empty', () => {
    expect(decodeSnapshot(file)).toEqual(createTestSnapshot(5, 2));
    expect(decodeSnapshot(encodeSnapshot(createTestSnapshot(5, 2, '')))).toEqual(
      createTestSnapshot(5, 2, ''),
    );
  });

  test('is rejected if a bit is flipped or the file is truncated', () => {
    for (let position = 0; position < file.length; position++) {
      expect(decodeSnapshot(flipBit(file, position)), `byte ${position}`).toEqual({
        problem: expect.stringMatching(/fails its check/),
      });
      expect(decodeSnapshot(file.subarray(0, position)), `size ${position}`).toEqual({
        problem: expect.stringMatching(/fail|ends within/),
      });
    }
  });
});

describe('an identity', () => {
  const group = { id: 'g', rejoinTerms: { b: 77 } };
  const identity = { format: 1, clusterId: 'c', nodeId: 'a', starts: 3, voters: ['a', 'b'], group };
  const text = new TextDecoder().decode(encodeIdentity(identity));

  test('survives a round trip and is human-readable', () => {
    expect(decodeIdentity(encodeIdentity(identity))).toEqual(identity);
    expect(text).toContain('"nodeId": "a"');
  });

  test.each([
    ['', 'JSON'],
    ['5', 'the format field is missing'],
    ['null', 'the format field is missing'],
    ['{"format": 2}', 'unsupported format 2: this version of Weir reads format 1'],
    ['{"format": 1}', 'clusterId, nodeId or starts is missing'],
    [text.replace('"a"', '"b"'), 'checksum mismatch'],
    [text.replace('"b": 77', '"b": 7'), 'checksum mismatch'],
  ])('is rejected if the file contains %j', (content, problem) => {
    expect(decodeIdentity(new TextEncoder().encode(content))).toEqual({
      problem: expect.stringContaining(problem),
    });
  });
});

test('file names sort numerically, and unrelated names are not recognized', () => {
  expect(formatSegmentName(9) < formatSegmentName(10)).toBe(true);
  expect(parseSegmentNumber(formatSegmentName(MAX))).toBe(MAX);
  expect(['log-1', 'log-', 'x.tmp'].map(parseSegmentNumber)).toEqual([null, null, null]);
  expect(['x.tmp', `${formatSegmentName(1)}.tmp`, 'lock-9-1.tmp'].map(isTemporaryFile)).toEqual([
    false,
    true,
    true,
  ]);
});
