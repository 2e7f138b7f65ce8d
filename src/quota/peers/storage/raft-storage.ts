/**
 * A voter's persistent Raft state: log segments, snapshots and an identity file in one locked directory.
 *
 * After the first failure, every call rejects with that error. A failed sync leaves the disk's contents unknown until
 * the directory is reopened. A full disk also stops the storage. Acknowledged data stays intact, and the voter resumes
 * from that data once there is free space.
 */
import type { Persist } from '../../raft/effect.ts';
import type { GroupRecord } from '../../raft/group-identity.ts';
import type { LogIndex, NodeId } from '../../raft/log-entry.ts';
import { EMPTY_DISK, type RestoredState, selectEntriesAfter } from '../../raft/restored-state.ts';
import { type DirectoryScan, formatFinding, scanDirectory } from './directory-scan.ts';
import type { Disk } from './disk.ts';
import type { Identity } from './identity.ts';
import { LogWriter } from './log-writer.ts';
import { openNodeDisk } from './node-disk.ts';
import {
  assertUsable,
  buildIdentity,
  createLog,
  isUninitialized,
  readFiles,
  resumeLog,
  writeIdentity,
} from './recovery.ts';
import type { SegmentSpans } from './segment-spans.ts';
import { SnapshotFiles } from './snapshot-file.ts';
import { StorageError, translateError } from './storage-error.ts';
import { resolveStorageLimits, type StorageLimits } from './storage-limits.ts';

export interface StorageOptions {
  readonly clusterId: string;
  readonly nodeId: NodeId;
  /** The IDs of all voters, including this one. Must match the directory's voter list, if it has one. */
  readonly voters: readonly NodeId[];
  readonly limits?: Partial<StorageLimits>;
  /** Replaces the real file system. */
  readonly disk?: Disk;
}

export interface OpenedStorage {
  readonly storage: RaftStorage;
  readonly restored: RestoredState;
  readonly group: GroupRecord;
  /** The number of times the directory was opened, including this time. */
  readonly incarnation: number;
  /** True if the directory was empty, because the voter is new or has lost its disk. */
  readonly isNew: boolean;
  /** Warnings about discarded incomplete writes and harmless corruption, for the caller to log. */
  readonly notes: readonly string[];
}

interface RaftStorageDependencies {
  readonly disk: Disk;
  readonly limits: StorageLimits;
  readonly identity: Identity;
  readonly spans: SegmentSpans;
  readonly log: LogWriter;
  readonly snapshots: SnapshotFiles;
  readonly release: () => Promise<void>;
}

export class RaftStorage {
  readonly #deps: RaftStorageDependencies;
  #failure: StorageError | null = null;
  #isClosed = false;
  #pendingPersist: Promise<void> | null = null;
  /** Compactions run one at a time. */
  #compaction: Promise<void> = Promise.resolve();
  #identityWrite: Promise<void> = Promise.resolve();

  /**
   * Locks the directory, creating it if needed, and restores its state. On failure, rejects with a StorageError and
   * leaves acknowledged data unchanged.
   */
  static async open(directory: string, options: StorageOptions): Promise<OpenedStorage> {
    const operation = `cannot open the Raft storage in ${directory}`;
    try {
      const limits = resolveStorageLimits(options.limits);
      const disk = options.disk ?? (await openNodeDisk(directory));
      const release = await disk.lock();
      try {
        return await openLocked({ disk, limits, release }, options);
      } catch (error) {
        await release().catch(() => undefined);
        throw error;
      }
    } catch (error) {
      if (!(error instanceof StorageError)) throw translateError(error, operation);
      throw new StorageError(error.code, `${operation}: ${error.message}`, error.cause);
    }
  }

  constructor(deps: RaftStorageDependencies) {
    this.#deps = deps;
  }

  /**
   * Resolves once the data is durable. Calls must not overlap. After a crash during the call, the disk has either none
   * of the data, only the snapshot, or all of the data.
   */
  async persist(effect: Persist): Promise<void> {
    this.#assertUsable();
    if (this.#pendingPersist !== null)
      throw new StorageError('misuse', 'cannot persist: another persist is in progress');
    this.#pendingPersist = this.#write(effect);
    try {
      await this.#pendingPersist;
    } catch (error) {
      throw this.#fail(error, 'cannot write the Raft log');
    } finally {
      this.#pendingPersist = null;
    }
  }

  /**
   * Deletes old snapshots, and the log segments that end at or before index `through`. A durable snapshot must cover
   * that index. May run concurrently with `persist`, which touches different files.
   */
  async compact(through: LogIndex): Promise<void> {
    this.#assertUsable();
    if (!this.#deps.snapshots.covers(through)) {
      const { index } = this.#deps.snapshots.latest;
      const message = `cannot compact through index ${through}: the latest snapshot ends at ${index}`;
      throw this.#fail(new StorageError('misuse', message), '');
    }
    this.#compaction = this.#compaction.then(() => this.#removeOld(through));
    try {
      await this.#compaction;
    } catch (error) {
      throw this.#fail(error, 'cannot compact the Raft log');
    }
  }

  /** Resolves once the record is durable. Records are written in the order of the calls, concurrently with `persist`. */
  async saveGroup(group: GroupRecord): Promise<void> {
    this.#assertUsable();
    const { disk, identity } = this.#deps;
    this.#identityWrite = this.#identityWrite.then(() =>
      writeIdentity(disk, { ...identity, group }),
    );
    try {
      await this.#identityWrite;
    } catch (error) {
      throw this.#fail(error, 'cannot write the identity file');
    }
  }

  /** Waits for pending writes and releases the lock. Never rejects. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await Promise.allSettled([this.#pendingPersist, this.#compaction, this.#identityWrite]);
    await Promise.allSettled([this.#deps.log.close()]);
    await Promise.allSettled([this.#deps.release()]);
  }

  async #write({ term, vote, snapshot, truncateFrom, entries }: Persist): Promise<void> {
    const { limits, snapshots, spans, log } = this.#deps;
    if (snapshot !== null) await snapshots.write(snapshot);
    const availableBytes = limits.directoryBytesMax - spans.bytes - snapshots.bytes;
    await log.append(
      { term, vote, snapshot: snapshots.latest, truncateFrom, entries },
      availableBytes,
    );
  }

  /** Deletes the oldest segment first and syncs each deletion, so that a crash cannot leave a gap. */
  async #removeOld(through: LogIndex): Promise<void> {
    const { disk, snapshots, spans } = this.#deps;
    await snapshots.removeOld();
    for (
      let segment = spans.findRemovable(through);
      segment !== null;
      segment = spans.findRemovable(through)
    ) {
      await disk.remove(segment.name);
      await disk.syncDirectory();
      spans.dropOldest();
    }
  }

  #assertUsable(): void {
    if (this.#failure !== null) throw this.#failure;
    if (this.#isClosed) throw new StorageError('closed', 'the Raft storage is closed');
  }

  /** Later calls fail with the first error. */
  #fail(error: unknown, operation: string): StorageError {
    this.#failure ??= translateError(error, operation);
    return this.#failure;
  }
}

type LockedDisk = Pick<RaftStorageDependencies, 'disk' | 'limits' | 'release'>;

async function openLocked(locked: LockedDisk, options: StorageOptions): Promise<OpenedStorage> {
  const { disk, limits } = locked;
  const files = await readFiles(disk);
  const scan = isUninitialized(files) ? null : scanDirectory(files);
  if (scan !== null) assertUsable(scan, options);
  const tail = scan === null ? await createLog(disk, limits) : await resumeLog(locked, scan, files);
  const snapshots = new SnapshotFiles(disk, scan?.snapshots ?? [], scan?.snapshot?.meta ?? null);
  const identity = buildIdentity(options, scan?.identity ?? null);
  const deps = { ...locked, identity, spans: tail.spans, log: new LogWriter(tail), snapshots };
  const storage = new RaftStorage(deps);
  try {
    await writeIdentity(disk, identity);
    await storage.compact(0);
    const restored = scan === null ? EMPTY_DISK : toRestoredState(scan);
    const notes = scan === null ? [] : formatNotes(scan);
    const { group, starts: incarnation } = identity;
    return { storage, restored, group, incarnation, isNew: scan === null, notes };
  } catch (error) {
    await storage.close();
    throw error;
  }
}

function toRestoredState({ term, vote, snapshot, entries }: DirectoryScan): RestoredState {
  const base = snapshot?.meta ?? { index: 0, term: 0 };
  return { term, vote, snapshot, entries: selectEntriesAfter(base, entries) };
}

function formatNotes({ torn, warnings }: DirectoryScan): string[] {
  return [
    ...(torn === null ? [] : [`discarded a torn write left by a crash: ${formatFinding(torn)}`]),
    ...warnings.map(
      (warning) => `ignored a damaged file that is not needed: ${formatFinding(warning)}`,
    ),
  ];
}
