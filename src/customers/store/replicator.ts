/**
 * Keeps this process's copy of the customer records in sync with the copy in Redis. Neither replaces the other: the two
 * are merged, and whatever Redis lacks is written back. So it does not matter which replica notices a loss first.
 *
 * redis-layout.ts defines the terms stamp and details. The methods must not run concurrently.
 */

import { OperationError } from '../../core/operation-error.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import {
  addWrite,
  includesAll,
  joinVectors,
  type VersionVector,
  type WriteId,
  Writer,
} from '../../replication/version-vector.ts';
import { type Copy, EMPTY_COPY, mergeCopies, mergeRecords } from './copy.ts';
import type { HistoryNote } from './customer-store.ts';
import { applyLegacyWrites, type Position, surveyStream } from './legacy-writes.ts';
import type { RecordSet } from './record-set.ts';
import { type Head, type RecordTable, WriteConflict } from './record-table.ts';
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
  readonly onRestored: (count: number) => void;
}

/** `stored` is null if all records in Redis must be rewritten from this process's copy. */
interface ReadResult {
  readonly head: Head;
  readonly stored: Stored | null;
}

export class Replicator {
  readonly #options: ReplicatorOptions;
  readonly writer: Writer;
  #copy = EMPTY_COPY;
  #position: Position = { id: '', epoch: '' };
  /** Null until the first successful read. */
  #stored: Stored | null = null;
  /** The last stream entry and the hash sizes as of the last `sync` or `write`. */
  #head: Head | null = null;
  /** The writes listed in stamps since the last successful sync. Such a write is lost if no copy includes it. */
  #stampedWrites: VersionVector = {};
  #damage: { readonly entry: EntryHeader; readonly sinceMs: WallMs } | null = null;

  constructor(options: ReplicatorOptions) {
    this.#options = options;
    this.writer = new Writer(options.wallNow);
  }

  get copy(): Copy {
    return this.#copy;
  }

  get position(): Position {
    return this.#position;
  }

  /** Starts from a snapshot. Call this before the first `sync`. */
  async seed(copy: Copy, position: Position): Promise<void> {
    this.#position = position;
    await this.#adopt(copy);
  }

  /** Resolves once Redis and this process have the same verified records. */
  async sync(): Promise<void> {
    const { head, stored } = await this.#read();
    if (stored !== null) {
      this.#stored = stored;
      await this.#adopt(await mergeCopies(this.#copy, stored.copy));
    }
    const { vector, lost } = this.#copy;
    if (!includesAll(joinVectors(vector, lost ?? {}), this.#stampedWrites))
      await this.#adopt(this.#markLoss(this.#copy));
    const isRestore = stored?.copy !== this.#copy;
    const needsStamp = head.entry.stamp === null && !isEmpty(head);
    if (isRestore || needsStamp) await this.#writeBack({ head, stored }, isRestore);
    else this.#setHead(head);
    this.#stampedWrites = {};
    this.#damage = null;
  }

  /** Replaces the records in Redis and in this process. Call `sync` first, and derive `records` from `copy`. */
  async write(
    { records, lost }: Pick<Copy, 'records' | 'lost'>,
    writeId: WriteId,
    history: readonly HistoryNote[],
  ): Promise<void> {
    const copy = { records, lost, vector: addWrite(this.#copy.vector, writeId) };
    await this.#publish({ head: this.#head as Head, stored: this.#stored }, copy, history, false);
    await this.#adopt(copy);
  }

  async #read(): Promise<ReadResult> {
    const { table } = this.#options;
    let damaged: EntryHeader | null = null;
    for (let attempt = 0; attempt < LOAD_ATTEMPTS_MAX; attempt += 1) {
      const head = await table.readHead();
      const { entry } = head;
      this.#stampedWrites = joinVectors(this.#stampedWrites, entry.stamp?.vector ?? {});
      const readResult = await this.#readWithoutLoading(head);
      if (readResult !== null) return readResult;
      const own = this.#copy;
      const survey =
        entry.stamp === null
          ? await surveyStream(table, entry, own, this.#position)
          : { stamped: null, vector: {}, isCovered: false };
      // This shortcut overwrites Redis without loading it. It is safe only if this process has read Redis before,
      // because a snapshot may lack writes that only 0.3.0 has seen.
      if (survey.isCovered && this.#stored !== null) {
        await this.#adopt(await applyLegacyWrites(table, entry, own, own.vector));
        return { head, stored: null };
      }
      const result = await loadTable(table, entry, survey);
      if (result.kind === 'interrupted') continue;
      if (result.kind === 'loaded') return this.#mergeLegacyWrites(result);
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
        return {
          head,
          stored: { entry, copy: EMPTY_COPY, defaultId: UNDATED_ID, outdatedDetails: [] },
        };
      if (!this.#stored?.entry.id) return null;
      // Only the stream is gone. A replica that loads the records now gives them the write ID UNDATED_ID. Add that ID
      // to this process's vector, so that a merge treats those records as older.
      await this.#adopt({ ...own, vector: addWrite(own.vector, UNDATED_ID) });
      return { head, stored: null };
    }
    let stored = this.#stored && (await followStream(this.#options.table, this.#stored, entry));
    const { stamp } = entry;
    if (stored === null && stamp?.digest === own.records.digest) {
      const copy = { records: own.records, vector: stamp.vector, lost: stamp.lost };
      stored = { entry, copy, defaultId: stamp.defaultId, outdatedDetails: [] };
    }
    if (stored === null) return null;
    if (isIntact(stored, head)) return { head, stored };
    await this.#adopt(await mergeCopies(own, stored.copy));
    return { head, stored: null };
  }

  /**
   * A record from 0.3.0 has no write time, so it loses merge conflicts. Its stream entry, if any, supplies the time.
   */
  async #mergeLegacyWrites({ head, stored }: { head: Head; stored: Stored }): Promise<ReadResult> {
    const own = this.#copy;
    if (head.entry.stamp === null && !includesAll(stored.copy.vector, own.vector)) {
      const merged = await mergeCopies(own, stored.copy);
      await this.#adopt(
        await applyLegacyWrites(this.#options.table, head.entry, merged, own.vector),
      );
    }
    return { head, stored };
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
    const records = await mergeRecords(own, { records: remainingRecords, vector: {}, lost: null });
    await this.#adopt(this.#markLoss({ ...own, records }));
    return { head, stored: null };
  }

  #markLoss(copy: Copy): Copy {
    const vector = addWrite(copy.vector, this.writer.createId(copy.vector));
    const lost = joinVectors(copy.lost ?? {}, this.#stampedWrites);
    return { ...copy, vector, lost: includesAll(vector, lost) ? null : lost };
  }

  async #writeBack(readResult: ReadResult, isRestore: boolean): Promise<void> {
    try {
      await this.#publish(readResult, this.#copy, [], isRestore);
    } catch (cause) {
      if (cause instanceof WriteConflict) throw cause;
      const reason = (cause as Error).message.replace('nothing was changed: ', '');
      throw new RestoreError(`cannot restore customer limits to Redis: ${reason}`, {
        cause,
      });
    }
    if (isRestore) this.#options.onRestored(this.#copy.records.count);
  }

  async #publish(
    { head, stored }: ReadResult,
    copy: Copy,
    history: readonly HistoryNote[],
    isRepair: boolean,
  ): Promise<void> {
    const { table } = this.#options;
    const changes = stored && (await listChanges(stored, copy.records));
    const write = { head, copy, history };
    const written =
      stored === null || changes === null
        ? await table.rewrite(write)
        : await table.patch({ ...write, changes, defaultId: stored.defaultId, isRepair });
    const { entry } = written;
    this.#stored = { entry, copy, defaultId: entry.stamp?.defaultId ?? '', outdatedDetails: [] };
    this.#setHead(written);
  }

  #setHead(head: Head): void {
    this.#head = head;
    this.#position = { id: head.entry.id, epoch: head.entry.epoch };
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
async function listChanges({ copy, outdatedDetails }: Stored, target: RecordSet) {
  const changes = await copy.records.diff(target, PATCH_SIZE_MAX);
  if (changes === null) return null;
  const byName = new Map(changes.map((change) => [change.name, change]));
  for (const name of outdatedDetails)
    byName.set(name, target.find(name) ?? { name, text: '', writeId: '' });
  return byName.size > PATCH_SIZE_MAX ? null : [...byName.values()];
}
