/**
 * The file system interface for Raft storage: one flat directory. It guarantees no more than ext4 and XFS do. A real or
 * simulated disk can fail in these ways:
 *
 * - Until a file's `sync`, any of its written sectors may be lost.
 * - Until `syncDirectory`, each create, rename or remove may be lost independently. A rename is
 *   atomic: its target is either the old file or the new one.
 * - After a failed `sync`, unsynced data may be readable yet never reach the disk, and another
 *   `sync` would not report that.
 *
 * Failures reject with an error that has the system's `code`, such as ENOSPC, EIO or EROFS.
 */
import { TEMPORARY_SUFFIX } from './file-names.ts';
import { StorageError } from './storage-error.ts';

export interface Disk {
  /** Lists file names in no particular order. */
  list(): Promise<readonly string[]>;
  read(name: string): Promise<Uint8Array>;
  /** Creates an empty file for writing. Rejects with EEXIST if it exists. */
  create(name: string): Promise<DiskFile>;
  /** Replaces `to` if it exists. An open file stays open. */
  rename(from: string, to: string): Promise<void>;
  remove(name: string): Promise<void>;
  /** Makes creates, renames and removes durable. */
  syncDirectory(): Promise<void>;
  /**
   * Locks the directory and resolves to a function that unlocks it. Takes over a stale lock. Rejects with a `locked`
   * StorageError if another process holds the lock.
   */
  lock(): Promise<() => Promise<void>>;
}

export interface DiskFile {
  /** Resolves to the number of bytes written, which may be fewer than requested. */
  write(bytes: Uint8Array, offset: number): Promise<number>;
  /** Makes the file's contents and size durable. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

/** Writes all of `bytes`, continuing after partial writes. */
export async function writeAll(file: DiskFile, bytes: Uint8Array, offset: number): Promise<void> {
  for (let written = 0; written < bytes.length;) {
    const count = await file.write(bytes.subarray(written), offset + written);
    if (count <= 0)
      throw new StorageError('io', 'write failed: 0 bytes were written and no error was reported');
    written += count;
  }
}

/**
 * Creates or replaces a file atomically: a crash leaves either the old or the new contents. Returns the file, still
 * open for writing.
 */
export async function writeFileAtomically(
  disk: Disk,
  name: string,
  bytes: Uint8Array,
): Promise<DiskFile> {
  const temporary = name + TEMPORARY_SUFFIX;
  const file = await disk.create(temporary);
  try {
    await writeAll(file, bytes, 0);
    await file.sync();
    await disk.rename(temporary, name);
    await disk.syncDirectory();
    return file;
  } catch (error) {
    await file.close().catch(() => undefined);
    // On a full disk, the temporary file would use space that the next attempt needs.
    await disk.remove(temporary).catch(() => undefined);
    throw error;
  }
}
