/**
 * A snapshot replaces a prefix of the log (Raft thesis, 5.1). The node keeps the latest one in memory, up to
 * `snapshotBytesMax`, so that a leader can send it without I/O.
 */
import { crc32 } from 'node:zlib';
import type { Position } from './log-entry.ts';

/** Sent with every chunk to identify and verify the snapshot. */
export interface SnapshotMeta extends Position {
  /** Total size in bytes. */
  readonly size: number;
  /** CRC-32 of the whole snapshot. */
  readonly checksum: number;
}

/** The state machine after applying the entry at `meta.index`. */
export interface Snapshot {
  readonly meta: SnapshotMeta;
  readonly bytes: Uint8Array;
}

export function createSnapshot({ index, term }: Position, bytes: Uint8Array): Snapshot {
  return { meta: { index, term, size: bytes.length, checksum: crc32(bytes) }, bytes };
}

export function isIntact({ meta, bytes }: Snapshot): boolean {
  return bytes.length === meta.size && crc32(bytes) === meta.checksum;
}

export function isSameSnapshot(a: SnapshotMeta, b: SnapshotMeta): boolean {
  return a.index === b.index && a.term === b.term && a.size === b.size && a.checksum === b.checksum;
}
