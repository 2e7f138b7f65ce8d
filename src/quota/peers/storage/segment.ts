/**
 * A segment is one file of the Raft log: a header followed by consecutively numbered records. Only the last segment is
 * written to, so only it can end in a torn record (a write interrupted by a crash). Invalid data in any other segment
 * is corruption. Space is not preallocated, because the zeros would make torn records harder to detect.
 */
import { crc32 } from 'node:zlib';
import { hasFrameAfter, hasZeroedSector, readFrame } from './frame.ts';
import { decodeRecord, type LogRecord } from './log-record.ts';

/** The header holds the magic bytes, the first record's number, and a CRC of both. */
export const SEGMENT_HEADER_BYTES = 20;
const MAGIC = new TextEncoder().encode('weirlog1');
const CHECKSUMMED_BYTES = 16;

export interface ScannedRecord {
  readonly offset: number;
  readonly bytes: number;
  readonly record: LogRecord;
}

/** The first invalid position in a segment. */
export interface Damage {
  readonly offset: number;
  readonly what: string;
  /** True if a crash explains the damage, so the missing data was never acknowledged. */
  readonly isTorn: boolean;
}

export interface SegmentScan {
  readonly records: readonly ScannedRecord[];
  readonly damage: Damage | null;
}

export function encodeSegmentHeader(firstNumber: number): Uint8Array {
  const bytes = new Uint8Array(SEGMENT_HEADER_BYTES);
  const view = new DataView(bytes.buffer);
  bytes.set(MAGIC);
  view.setBigUint64(8, BigInt(firstNumber));
  view.setUint32(CHECKSUMMED_BYTES, crc32(bytes.subarray(0, CHECKSUMMED_BYTES)));
  return bytes;
}

/** Reads records up to the first invalid one. */
export function scanSegment(bytes: Uint8Array, firstNumber: number): SegmentScan {
  const records: ScannedRecord[] = [];
  let damage = findHeaderDamage(bytes, firstNumber);
  let offset = SEGMENT_HEADER_BYTES;
  while (damage === null && offset < bytes.length) {
    const result = readRecord(bytes, offset, firstNumber + records.length);
    if ('what' in result) damage = result;
    else {
      records.push(result);
      offset += result.bytes;
    }
  }
  return { records, damage };
}

function findHeaderDamage(bytes: Uint8Array, firstNumber: number): Damage | null {
  if (bytes.length < SEGMENT_HEADER_BYTES) {
    return { offset: 0, what: 'the file ends within its header', isTorn: true };
  }
  const expected = encodeSegmentHeader(firstNumber);
  if (expected.every((byte, i) => bytes[i] === byte)) return null;
  // The header is written together with the first record, so it can be torn only if no valid record follows.
  const isTorn = hasZeroedSector(bytes, 0, SEGMENT_HEADER_BYTES) && !hasFrameAfter(bytes, 0);
  return { offset: 0, what: `invalid header for segment ${firstNumber}`, isTorn };
}

function readRecord(bytes: Uint8Array, offset: number, number: number): ScannedRecord | Damage {
  const frame = readFrame(bytes, offset);
  if ('what' in frame) return { offset, ...frame };
  if (frame.number !== number) {
    return {
      offset,
      what: `expected record ${number}, found record ${frame.number}`,
      isTorn: false,
    };
  }
  try {
    return { offset, bytes: frame.end - offset, record: decodeRecord(frame.payload) };
  } catch (error) {
    const description = `the record is malformed: ${(error as Error).message}`;
    return { offset, what: description, isTorn: false };
  }
}
