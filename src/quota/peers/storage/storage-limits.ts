import { StorageError } from './storage-error.ts';

export interface StorageLimits {
  /** The maximum size of one log file. A record that exceeds this size gets a file of its own. */
  readonly segmentBytesMax: number;
  /** The most that one `persist` call may write to the log. */
  readonly recordBytesMax: number;
  /** Caps the total size of the log and snapshots. Writes beyond it fail, and the next start compacts the log. */
  readonly directoryBytesMax: number;
}

const MIB = 1024 * 1024;

export const STORAGE_LIMITS: StorageLimits = {
  // Small enough that compaction frees space soon, and large enough that new files are rare.
  segmentBytesMax: 16 * MIB,
  // One write cannot exceed the in-memory Raft log, which holds 64 MiB plus uncommitted entries.
  recordBytesMax: 96 * MIB,
  // Fits twice the in-memory log, 3 snapshots, and entries that a later leader replaced. Entries stay on disk until a
  // snapshot covers them.
  directoryBytesMax: 512 * MIB,
};

/** If the latest snapshot is corrupt, the previous one is used, provided that the log still has all later entries. */
export const SNAPSHOTS_RETAINED = 2;

/** Applies the defaults. Throws a StorageError that names an invalid limit. */
export function resolveStorageLimits(overrides: Partial<StorageLimits> = {}): StorageLimits {
  const limits = { ...STORAGE_LIMITS, ...overrides };
  for (const [name, value] of Object.entries(limits)) {
    if (!Number.isSafeInteger(value) || value < 1) {
      throw new StorageError(
        'misuse',
        `Raft storage limit ${name} is ${value}: expected a positive integer`,
      );
    }
  }
  return limits;
}
