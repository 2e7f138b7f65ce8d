/** File names in a voter's directory. Numbers are zero-padded so that names sort numerically. */
import type { LogIndex } from '../../raft/log-entry.ts';

export const IDENTITY_FILE = 'identity.json';
/** Marks a file that is still being written. Startup removes any that a crash left behind. */
export const TEMPORARY_SUFFIX = '.tmp';
export const LOCK_PREFIX = 'lock-';

/** 2^53 has 16 digits. */
const DIGITS = 16;
const SEGMENT_PATTERN = /^log-(\d{16})$/;
const SNAPSHOT_PATTERN = /^snapshot-(\d{16})$/;

/** A segment is one file of the Raft log. It is named after the sequence number of its first record. */
export function formatSegmentName(number: number): string {
  return `log-${String(number).padStart(DIGITS, '0')}`;
}

/** `index` is the last log index that the snapshot covers. */
export function formatSnapshotName(index: LogIndex): string {
  return `snapshot-${String(index).padStart(DIGITS, '0')}`;
}

/** Returns the number of the segment's first record, or null if `name` is not a segment. */
export function parseSegmentNumber(name: string): number | null {
  return parseNumber(SEGMENT_PATTERN, name);
}

export function parseSnapshotIndex(name: string): LogIndex | null {
  return parseNumber(SNAPSHOT_PATTERN, name);
}

function parseNumber(pattern: RegExp, name: string): number | null {
  const digits = pattern.exec(name)?.[1];
  return digits === undefined ? null : Number(digits);
}

export function isDataFile(name: string): boolean {
  return (
    name === IDENTITY_FILE || parseSegmentNumber(name) !== null || parseSnapshotIndex(name) !== null
  );
}

export function isLockFile(name: string): boolean {
  return name.startsWith(LOCK_PREFIX) && !name.endsWith(TEMPORARY_SUFFIX);
}

/** Matches only the temporary files that this storage creates. */
export function isTemporaryFile(name: string): boolean {
  if (!name.endsWith(TEMPORARY_SUFFIX)) return false;
  return name.startsWith(LOCK_PREFIX) || isDataFile(name.slice(0, -TEMPORARY_SUFFIX.length));
}

export function isStorageFile(name: string): boolean {
  return isDataFile(name) || isLockFile(name) || isTemporaryFile(name);
}
