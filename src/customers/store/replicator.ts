/**
 * Keeps this process's copy of the customer records in sync with the copy in Redis. Neither replaces the other: the two
 * are merged, and whatever Redis lacks is written back. So it does not matter which replica notices a loss first.
 *
 * redis-layout.ts defines the terms stamp and details. The methods must not run concurrently.
 */

import { OperationError } from '../../core/operation-error.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import {
  hasForgotten,
  includesAll,
  includesWrite,
  mergeItem,
  uniteVectors,
  type VersionVector,
  type WriteId,
  Writer,
} from '../replication/version-vector.ts';
import { type Copy, EMPTY_COPY } from './copy.ts';
import type { Intent } from './intent-log.ts';
import { type Conflict, mergeCopies } from './merge-copies.ts';
import type { StoredRecord } from './record-bucket.ts';
import type { RecordSet } from './record-set.ts';
import {
  type Head,
  IncompleteWrite,
  type RecordTable,
  type Write,
  WriteConflict,
} from './record-table.ts';
import { addRecordWrite, joinRecordVectors } from './record-vector.ts';
import {
  buildRecoveryNotes,
  CONFLICTS_LISTED_MAX,
  countDiscarded,
  type Discarded,
  type Recovery,
} from './recovery.ts';
import { type EntryHeader, isSameEntry, UNDATED_ID } from './redis-layout.ts';
import {
  followStream,
  isIntact,
  loadTable,
  PATCH_SIZE_MAX,
  type Stored,
} from './redis-table-reader.ts';

/**
 * If both Redis and this replica lack records, the replica waits this long for another replica to restore them. It then
 * accepts the loss and keeps the remaining records.
 */
export const SALVAGE_AFTER_MS: DurationMs = 3000;
const LOAD_ATTEMPTS_MAX = 3;

/** Redis responds, but its records differ from this process's and cannot be repaired yet. */
export class OutOfSyncError extends OperationError {
  constructor(message: string, options?: ErrorOptions) {
    super('unavailable', message, options);
  }
}

/** Writing the missing records back to Redis failed. This process's copy is still complete. */
export class RestoreError extends OutOfSyncError {}

export interface ReplicatorOptions {
  readonly table: RecordTable;
  readonly wallNow: () => WallMs;
  /** Makes the request path apply `next`. */
  readonly activate: (previous: RecordSet, next: RecordSet) => Promise<void>;
  readonly onRestored: (recovery: Recovery) => void;
  /** Awaited if a merge has discarded records of `copy`, which is too old to tell whether Redis ever had them. */
  readonly onDiscarded?: (discarded: Discarded, copy: Copy) => Promise<void>;
}

/** `stored` is null if all records in Redis must be rewritten from this process's copy. */
interface ReadResult {
  readonly head: Head;
  readonly stored: Stored | null;
  /** True if the change stream did not lead from this process's copy to `stored`. */
  readonly isReloaded?: boolean;
}

export class Replicator {
  readonly #options: ReplicatorOptions;
  readonly writer = new Writer();
  #copy = EMPTY_COPY;
  /** Null until the first successful read. */
  #stored: Stored | null = null;
  /** The last stream entry and the hash sizes as of the last `sync` or `write`. */
  #head: Head | null = null;
  /** The writes listed in stamps since the last successful sync. Such a write is lost if no copy includes it. */
  #stampedWrites: VersionVector = {};
  #damage: { readonly entry: EntryHeader; readonly sinceMs: WallMs } | null = null;
  /** The conflicts that this process has resolved since its last successful sync. */
  #conflicts = { count: 0, listed: [] as Conflict[] };

  constructor(options: ReplicatorOptions) {
    this.#options = options;
  }

  get copy(): Copy {
    return this.#copy;
  }

  get intents(): Intent[] {
    return this.#options.table.intents.all;
  }

  /** The latest recovery by any replica. */
  get recovery(): Recovery | undefined {
    return this.#head?.entry.stamp?.recovery;
  }

  /** Starts from a snapshot. Call this before the first `sync`. */
  async seed(copy: Copy, intents: readonly Intent[]): Promise<void> {
    this.#options.table.intents.add(intents);
    await this.#adopt(copy);
  }

  /** Resolves once Redis and this process have the same verified records. */
  async sync(): Promise<void> {
    const { head, stored, isReloaded } = await this.#read();
    if (stored !== null) {
      const own = this.#copy;
      this.#stored = stored;
      await this.#merge(stored.copy);
      if (isReloaded && hasForgotten(stored.copy.vector, own.vector))
        await this.#reportDiscarded(own);
    }
    const { vector, lost } = this.#copy;
    if (!includesAll(uniteVectors(vector, lost ?? {}), this.#stampedWrites))
      await this.#adopt(this.#markLoss(this.#copy, head));
    const isRestore = stored?.copy !== this.#copy;
    const needsStamp = head.entry.stamp === null && !isEmpty(head);
    if (isRestore || needsStamp) await this.#writeBack({ head, stored }, isRestore);
    else this.#head = head;
    this.#stampedWrites = {};
    this.#damage = null;
    this.#conflicts = { count: 0, listed: [] };
  }

  /** Returns the ID for the next `write`. Call `sync` first. */
  createWriteId(): WriteId {
    const { vector, lost } = this.#copy;
    return this.writer.createId(uniteVectors(vector, lost ?? {}), (this.#head as Head).timeUs);
  }

  /** Replaces the records in Redis and in this process. Call `sync` first, and derive `records` from `copy`. */
  async write(
    { records, lost }: Pick<Copy, 'records' | 'lost'>,
    writeId: WriteId,
    { history, intents }: Pick<Write, 'history' | 'intents'>,
  ): Promise<void> {
    const copy = { records, lost, vector: addRecordWrite(this.#copy.vector, writeId) };
    const write = { head: this.#head as Head, copy, history, intents, recovery: this.recovery };
    await this.#publish(write, await listChanges(this.#stored, records));
    await this.#adopt(copy);
  }

  async #read(): Promise<ReadResult> {
    const { table } = this.#options;
    let damaged: EntryHeader | null = null;
    for (let attempt = 0; attempt < LOAD_ATTEMPTS_MAX; attempt += 1) {
      const head = await table.readHead();
      const { entry } = head;
      this.#stampedWrites = uniteVectors(this.#stampedWrites, entry.stamp?.vector ?? {});
      const readResult = await this.#readWithoutLoading(head);
      if (readResult !== null) return readResult;
      const result = await loadTable(table, entry);
      if (result.kind === 'interrupted') continue;
      if (result.kind === 'loaded') return { ...result, isReloaded: true };
      // A failover during the scan also fails the verification, so the records count as damaged only after two failures
      // at the same stream entry.
      if (damaged !== null && isSameEntry(damaged, result.head.entry))
        return this.#salvage(result.head, result.records);
      damaged = result.head.entry;
    }
    throw new OutOfSyncError(
      'the customer limits in Redis were replaced while they were being loaded',
    );
  }

  /** Returns null if the records must be loaded. */
  async #readWithoutLoading(head: Head): Promise<ReadResult | null> {
    const { entry } = head;
    const own = this.#copy;
    if (entry.id === '') {
      if (isEmpty(head))
        return { head, stored: { entry, copy: EMPTY_COPY, defaultId: UNDATED_ID } };
      if (!this.#stored?.entry.id) return null;
      // Only the stream is gone. A replica that loads the records now gives them the write ID UNDATED_ID. Add that ID
      // to this process's vector, so that a merge treats those records as older.
      await this.#adopt({ ...own, vector: addRecordWrite(own.vector, UNDATED_ID) });
      return { head, stored: null };
    }
    let stored = this.#stored && (await followStream(this.#options.table, this.#stored, entry));
    const { stamp } = entry;
    if (stored === null && stamp?.digest === own.records.digest) {
      const copy = { records: own.records, vector: stamp.vector, lost: stamp.lost };
      stored = { entry, copy, defaultId: stamp.defaultId };
    }
    if (stored === null) return null;
    if (isIntact(stored, head)) return { head, stored };
    await this.#merge(stored.copy);
    return { head, stored: null };
  }

  async #merge(stored: Copy): Promise<void> {
    const onConflict = (conflict: Conflict): void => {
      this.#conflicts.count += 1;
      if (this.#conflicts.count <= CONFLICTS_LISTED_MAX) this.#conflicts.listed.push(conflict);
    };
    await this.#adopt(await mergeCopies(this.#copy, stored, () => this.intents, onConflict));
  }

  async #reportDiscarded(before: Copy): Promise<void> {
    const discarded = await countDiscarded(before.records, this.#copy.records);
    if (discarded.dropped + discarded.replaced > 0)
      await this.#options.onDiscarded?.(discarded, before);
  }

  async #salvage(head: Head, remainingRecords: RecordSet): Promise<ReadResult> {
    const own = this.#copy;
    const { stamp } = head.entry;
    if (stamp !== null && includesAll(own.vector, stamp.vector)) return { head, stored: null };
    const now = this.#options.wallNow();
    if (this.#damage === null || !isSameEntry(this.#damage.entry, head.entry))
      this.#damage = { entry: head.entry, sinceMs: now };
    if (now - this.#damage.sinceMs < SALVAGE_AFTER_MS) {
      throw new OutOfSyncError(
        'the customer limits in Redis are incomplete: waiting for a replica to restore them',
      );
    }
    // The remaining records get an empty version vector. A merge with a complete copy then does not mistake the missing
    // records for removed ones.
    const records = await own.records.combine(
      remainingRecords,
      (a, b) => mergeItem([a, own.vector], [b, {}]),
      (a, b) => a.digest === b.digest,
    );
    await this.#adopt(this.#markLoss({ ...own, records }, head));
    return { head, stored: null };
  }

  #markLoss(copy: Copy, { timeUs }: Head): Copy {
    const vector = addRecordWrite(copy.vector, this.writer.createId(copy.vector, timeUs));
    const lost = joinRecordVectors(copy.lost ?? {}, this.#stampedWrites);
    return { ...copy, vector, lost: includesAll(vector, lost) ? null : lost };
  }

  async #writeBack({ head, stored }: ReadResult, isRestore: boolean): Promise<void> {
    const copy = this.#copy;
    const changes = await listChanges(stored, copy.records);
    const recovery = {
      atMs: Math.floor(head.timeUs / 1000),
      restored: changes?.length ?? copy.records.count,
      conflicts: this.#conflicts.count,
    };
    const isRecovery = isRestore && recovery.restored + recovery.conflicts > 0;
    const write = {
      head,
      copy,
      history: isRecovery ? buildRecoveryNotes(recovery, this.#conflicts.listed) : [],
      intents: this.intents.filter(
        ({ id }) => includesWrite(copy.vector, id) && !includesWrite(stored?.copy.vector ?? {}, id),
      ),
      recovery: isRecovery ? recovery : head.entry.stamp?.recovery,
    };
    try {
      await this.#publish(write, changes);
    } catch (cause) {
      if (cause instanceof WriteConflict) throw cause;
      const reason = cause instanceof IncompleteWrite ? cause.reason : (cause as Error).message;
      throw new RestoreError(`cannot restore customer limits to Redis: ${reason}`, { cause });
    }
    if (isRecovery) this.#options.onRestored(recovery);
  }

  /** `changes` turn `#stored` into the copy to write. If they are null, all records are rewritten. */
  async #publish(write: Write, changes: StoredRecord[] | null): Promise<void> {
    const { table } = this.#options;
    const defaultId = this.#stored?.defaultId ?? UNDATED_ID;
    this.#head = await (changes === null
      ? table.rewrite(write)
      : table.patch({ ...write, changes, defaultId }));
    const { entry } = this.#head;
    this.#stored = { entry, copy: write.copy, defaultId: entry.stamp?.defaultId ?? '' };
  }

  async #adopt(copy: Copy): Promise<void> {
    const previous = this.#copy.records;
    if (copy.records.digest !== previous.digest)
      await this.#options.activate(previous, copy.records);
    this.#copy = copy;
  }
}

function isEmpty({ entry, recordCount, detailCount }: Head): boolean {
  return entry.id === '' && recordCount + detailCount === 0;
}

/** Returns the changes that bring Redis to `target`, or null if they are too many to write in place. */
async function listChanges(stored: Stored | null, target: RecordSet) {
  return stored && (await stored.copy.records.diff(target, PATCH_SIZE_MAX));
}
