/**
 * The framing of records in a segment (a file of the Raft log), with sizes in bytes:
 *
 *   magic 4 · payload length 4 · record number 8 · payload CRC 4 · CRC of these 20 bytes 4 · payload
 *
 * A record is torn if a crash interrupted its write. It was never acknowledged, so it can be discarded. Each record is
 * synced before the next one starts, so only the last record can be torn. A torn record is cut short or has sectors of
 * zeros. Any other damage is corruption, which loses acknowledged data. etcd's WAL uses the same reasoning.
 */
import { crc32 } from 'node:zlib';

export const RECORD_HEADER_BYTES = 24;
/** The smallest unit that a disk writes atomically. Larger sector sizes are multiples of it. */
export const SECTOR_BYTES = 512;

const MAGIC = 0x5f77_7265;
const MAGIC_BYTES = Uint8Array.from([0x5f, 0x77, 0x72, 0x65]);
const CHECKSUMMED_BYTES = 20;

export interface RecordFrame {
  readonly number: number;
  readonly payload: Uint8Array;
  /** The offset of the next frame. */
  readonly end: number;
}

export interface InvalidFrame {
  readonly what: string;
  readonly isTorn: boolean;
}

/** Fills in the header of a frame whose payload is already in `bytes`. */
export function writeFrameHeader(bytes: Uint8Array, number: number): Uint8Array {
  const view = createHeaderView(bytes, 0);
  const payload = bytes.subarray(RECORD_HEADER_BYTES);
  view.setUint32(0, MAGIC);
  view.setUint32(4, payload.length);
  view.setBigUint64(8, BigInt(number));
  view.setUint32(16, crc32(payload));
  view.setUint32(20, crc32(bytes.subarray(0, CHECKSUMMED_BYTES)));
  return bytes;
}

/** Reads the frame at `offset`. `bytes` must be the whole segment. */
export function readFrame(bytes: Uint8Array, offset: number): RecordFrame | InvalidFrame {
  if (bytes.length - offset < RECORD_HEADER_BYTES) {
    return { what: 'the file ends within a header', isTorn: true };
  }
  const view = createHeaderView(bytes, offset);
  const headerEnd = offset + RECORD_HEADER_BYTES;
  if (!hasValidHeader(bytes, offset)) {
    const isTorn = hasZeroedSector(bytes, offset, headerEnd) && !hasFrameAfter(bytes, offset);
    return { what: 'the header fails its checksum', isTorn };
  }
  const end = headerEnd + view.getUint32(4);
  if (end > bytes.length) return { what: 'the file ends within a record', isTorn: true };
  const payload = bytes.subarray(headerEnd, end);
  if (crc32(payload) !== view.getUint32(16)) {
    const isTorn = end === bytes.length && hasZeroedSector(bytes, offset, end);
    return { what: 'the record fails its checksum', isTorn };
  }
  return { number: Number(view.getBigUint64(8)), payload, end };
}

/** Splits the range at sector boundaries, and returns true if any part is all zeros. */
export function hasZeroedSector(bytes: Uint8Array, from: number, to: number): boolean {
  for (let start = from; start < to;) {
    const end = Math.min((Math.floor(start / SECTOR_BYTES) + 1) * SECTOR_BYTES, to);
    if (bytes.subarray(start, end).every((byte) => byte === 0)) return true;
    start = end;
  }
  return false;
}

function hasValidHeader(bytes: Uint8Array, offset: number): boolean {
  const view = createHeaderView(bytes, offset);
  const checked = bytes.subarray(offset, offset + CHECKSUMMED_BYTES);
  return view.getUint32(0) === MAGIC && crc32(checked) === view.getUint32(20);
}

/** Searches all bytes after `offset` for a valid header. A damaged header does not say where the next frame starts. */
export function hasFrameAfter(bytes: Uint8Array, offset: number): boolean {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const last = bytes.length - RECORD_HEADER_BYTES;
  let position = buffer.indexOf(MAGIC_BYTES, offset + 1);
  while (position >= 0 && position <= last) {
    if (hasValidHeader(bytes, position)) return true;
    position = buffer.indexOf(MAGIC_BYTES, position + 1);
  }
  return false;
}

function createHeaderView(bytes: Uint8Array, offset: number): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset + offset, RECORD_HEADER_BYTES);
}
