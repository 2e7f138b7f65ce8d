/** The customer store on Redis. Every operation first syncs, and then works on this process's verified copy. */

import { getErrorMessage } from '../../core/error-text.ts';
import {
  createInvalidError,
  createPageTokenError,
  OperationError,
  rethrowAsUnavailable,
} from '../../core/operation-error.ts';
import type { DurationMs } from '../../core/time.ts';
import { pace } from '../../runtime/pacer.ts';
import { WHOLE_DOMAIN } from '../records/replace-scope.ts';
import { hasReplyError } from '../replication/replication-health.ts';
import { TaskQueue } from '../replication/task-queue.ts';
import { includesWrite, type WriteId } from '../replication/version-vector.ts';
import { applyImport } from './apply-import.ts';
import type { Copy } from './copy.ts';
import type {
  ChangeCounts,
  CustomerStore,
  HistoryNote,
  HistoryPage,
  HistoryQuery,
  ImportOptions,
  ImportRow,
  ImportTarget,
  RecordChange,
  RecordPage,
  RecordText,
  UndoData,
} from './customer-store.ts';
import { checkNote, HistoryStream } from './history-stream.ts';
import { buildUpdateIntents, type Intent } from './intent-log.ts';
import { findRemainingLoss } from './loss-repair.ts';
import {
  BUCKET_COUNT,
  type Bucket,
  formatRecordName,
  listRecords,
  parseRecordName,
} from './record-bucket.ts';
import type { RecordSet } from './record-set.ts';
import { RecordTable, type Write, WriteConflict } from './record-table.ts';
import type { RedisCaller } from './redis-layout.ts';
import { checkRoom, estimateWriteBytes } from './redis-room.ts';
import { PATCH_SIZE_MAX } from './redis-table-reader.ts';
import { Replicator, type ReplicatorOptions, RestoreError } from './replicator.ts';
import { createFullError, StagedImports } from './staged-imports.ts';
import { CUSTOMER_LIMITS_MAX } from './staged-rows.ts';
import { UndoLog } from './undo-log.ts';

const PAGE_SIZE = 1000;
/** A page ends early after scanning this many records, including those of other domains. */
const PAGE_SCAN_MAX = 50_000;
const QUEUE_WAIT_MS_MAX: DurationMs = 5000;
const ATTEMPTS_MAX = 20;
/** The random pause after a conflict grows by up to this much with each attempt. */
const BACKOFF_STEP_MS: DurationMs = 25;

export interface RedisCustomerStoreOptions extends Omit<ReplicatorOptions, 'table'> {
  readonly key: string;
  readonly redis: RedisCaller;
  readonly pause: (ms: DurationMs) => Promise<void>;
}

export class RedisCustomerStore implements CustomerStore {
  /** Callers may read its state at any time, but may change it only within `runExclusively`. */
  readonly replicator: Replicator;
  readonly #redis: RedisCaller;
  readonly #table: RecordTable;
  readonly #imports: StagedImports;
  readonly #history: HistoryStream;
  readonly #undoLog: UndoLog;
  readonly #pause: (ms: DurationMs) => Promise<void>;
  readonly #queue = new TaskQueue();

  constructor({ key, redis, pause, ...options }: RedisCustomerStoreOptions) {
    this.#redis = redis;
    this.#table = new RecordTable(key, redis, options.wallNow);
    this.replicator = new Replicator({ ...options, table: this.#table });
    this.#imports = new StagedImports({ ...options, keys: this.#table.keys, redis, pause });
    this.#history = new HistoryStream(this.#table.keys, redis);
    this.#undoLog = new UndoLog(this.#table.keys.undo, redis);
    this.#pause = pause;
  }

  sync(): Promise<void> {
    return this.#queue.run(() => this.replicator.sync());
  }

  runExclusively(task: () => Promise<void>): Promise<void> {
    return this.#queue.run(task);
  }

  /** Call this about once a second, so that other replicas can continue the imports that this one has begun. */
  shareImports(): Promise<void> {
    return this.#imports.poll();
  }

  /** Frees the Redis memory of idle imports, and of stream entries that no replica needs anymore. */
  async cleanUp(): Promise<void> {
    await this.#imports.sweep();
    await this.#table.trimStream();
  }

  async read(domain: string, descriptors: readonly string[]): Promise<string[]> {
    const { records } = await this.#readCopy();
    return findTexts(records, formatNames(domain, descriptors));
  }

  /**
   * The page token is `b` and the index of the next bucket (a packed group of records).
   */
  async readPage(domain: string, pageToken: string): Promise<RecordPage> {
    let index = Number(pageToken.slice(1));
    if (!/^(?:b\d+)?$/.test(pageToken) || index >= BUCKET_COUNT) throw createPageTokenError();
    const { buckets, digest } = (await this.#readCopy()).records;
    const records: RecordText[] = [];
    let scanned = 0;
    for (; index < BUCKET_COUNT && records.length < PAGE_SIZE && scanned < PAGE_SCAN_MAX; index++) {
      const bucket = buckets[index] as Bucket;
      if (bucket.count === 0) continue;
      scanned += bucket.count;
      for (const { name, text } of listRecords(bucket).sort((a, b) => (a.name < b.name ? -1 : 1))) {
        const target = parseRecordName(name);
        if (domain === '' || target.domain === domain) records.push({ ...target, text });
      }
      await pace();
    }
    return { records, next: index < BUCKET_COUNT ? `b${index}` : '', digest: digest.toString(16) };
  }

  async update(
    domain: string,
    descriptors: readonly string[],
    plan: Parameters<CustomerStore['update']>[2],
  ): Promise<RecordChange[]> {
    checkBatchSize(descriptors);
    const names = formatNames(domain, descriptors);
    if (new Set(names).size < names.length)
      throw createInvalidError('a descriptor occurs more than once in the request');
    return this.#runWithRetries(async () => {
      const { records, lost } = await this.#syncForWrite();
      const before = await findTexts(records, names);
      const { texts, fields, history } = await plan(before);
      const after = texts.map((text) => text.toWellFormed());
      // An unchanged record also gets the new ID. Otherwise an earlier, lost write could reappear and replace it.
      const writeId = this.replicator.createWriteId();
      const changes = names.map((name, index) => ({ name, text: after[index] as string, writeId }));
      const intents = buildUpdateIntents(writeId, names, fields);
      await this.#write({ records: await records.apply(changes), lost }, writeId, {
        history,
        intents,
      });
      return descriptors.map((descriptor, index) => ({
        descriptor,
        before: before[index] as string,
        after: after[index] as string,
      }));
    });
  }

  async beginImport(domain: string): Promise<string> {
    const { vector } = await this.#readCopy();
    return this.#imports.begin(domain, vector);
  }

  async addImportRows(target: ImportTarget, rows: readonly ImportRow[]): Promise<number[]> {
    checkBatchSize(rows);
    return this.#imports.add(target, rows).catch(rethrowAsUnavailable);
  }

  async commitImport(target: ImportTarget, options: ImportOptions): Promise<ChangeCounts> {
    const { isDryRun, isReplace, scope = WHOLE_DOMAIN, rowCount, describe } = options;
    const staged = await this.#imports.read(target, rowCount).catch(rethrowAsNothingChanged);
    if (isDryRun) {
      const current = await this.#readCopy();
      const { records, counts } = await applyImport(current, staged, options, '');
      checkCapacity(current.records, records);
      await this.#checkRoom(current.records, records);
      return counts;
    }
    // Free the staged rows first, because writing a large import needs that memory.
    await this.#imports.close(target).catch(rethrowAsNothingChanged);
    const commit = async (): Promise<ChangeCounts> => {
      const current = await this.#syncForWrite();
      const writeId = this.replicator.createWriteId();
      const { records, counts } = await applyImport(current, staged, options, writeId);
      const lost = await findRemainingLoss(current.lost, records, options);
      await this.#checkRoom(current.records, records);
      const replaced = isReplace && { replaced: { domain: target.domain, scope } };
      // An import without rows can only remove records, which sets all their fields.
      const fields = rowCount === 0 ? undefined : staged.fields;
      const intents: Intent[] = [{ id: writeId, fields, ...replaced }];
      await this.#write({ records, lost }, writeId, { history: [describe(counts)], intents });
      return counts;
    };
    // Without the lock, a steady flow of small writes would starve a large import.
    return this.#runWithRetries(() => this.#table.withLock(commit).catch(rethrowAsNothingChanged));
  }

  abortImport(target: ImportTarget): Promise<void> {
    return this.#imports.close(target).catch(rethrowAsUnavailable);
  }

  saveUndo(target: ImportTarget, undo: UndoData): Promise<boolean> {
    return this.#undoLog.save(target, undo).catch(rethrowAsUnavailable);
  }

  readUndo(target: ImportTarget): Promise<RecordChange[] | null> {
    return this.#undoLog.read(target).catch(rethrowAsUnavailable);
  }

  appendHistory(note: HistoryNote): Promise<void> {
    return this.#history.append(note).catch(rethrowAsUnavailable);
  }

  readHistory(query: HistoryQuery): Promise<HistoryPage> {
    return this.#history.read(query).catch(rethrowAsUnavailable);
  }

  /** Reads work even if Redis cannot be repaired, which is when an operator most needs an export. */
  #readCopy(): Promise<Copy> {
    return this.#runWithRetries(async () => {
      await this.replicator.sync().catch((error: unknown) => {
        if (!(error instanceof RestoreError || error instanceof WriteConflict))
          rethrowAsUnavailable(error);
      });
      return this.replicator.copy;
    });
  }

  async #syncForWrite(): Promise<Copy> {
    await this.replicator.sync().catch(rethrowAsNothingChanged);
    return this.replicator.copy;
  }

  #checkRoom(current: RecordSet, next: RecordSet): Promise<void> {
    const estimate = () => estimateWriteBytes(current, next);
    return checkRoom(this.#redis, estimate).catch(rethrowAsNothingChanged);
  }

  async #write(
    next: Pick<Copy, 'records' | 'lost'>,
    writeId: WriteId,
    extras: Pick<Write, 'history' | 'intents'>,
  ): Promise<void> {
    const { replicator } = this;
    checkCapacity(replicator.copy.records, next.records);
    for (const note of extras.history) checkNote(note);
    try {
      await replicator.write(next, writeId, extras);
    } catch (cause) {
      if (cause instanceof OperationError || hasReplyError(cause)) rethrowAsNothingChanged(cause);
      // The write may have succeeded with only its reply lost. Sync to find out.
      replicator.writer.rename();
      await replicator.sync().catch(() => {});
      if (includesWrite(replicator.copy.vector, writeId)) return;
      const message = `the change may or may not have been applied (see weir history): ${getErrorMessage(cause)}`;
      throw new OperationError('unavailable', message, { cause });
    }
  }

  #runWithRetries<T>(attempt: () => Promise<T>): Promise<T> {
    const run = async (): Promise<T> => {
      for (let attempts = 1; ; attempts += 1) {
        try {
          return await attempt();
        } catch (error) {
          if (!(error instanceof WriteConflict) || attempts === ATTEMPTS_MAX) throw error;
        }
        await this.#pause(Math.random() * attempts * BACKOFF_STEP_MS);
      }
    };
    const message =
      'nothing was changed: this replica is loading or importing customer limits, or Redis is slow. Try again';
    return this.#queue.runSoon(
      run,
      QUEUE_WAIT_MS_MAX,
      () => new OperationError('unavailable', message),
    );
  }
}

function formatNames(domain: string, descriptors: readonly string[]): string[] {
  return descriptors.map((descriptor) => formatRecordName(domain, descriptor).toWellFormed());
}

async function findTexts(records: RecordSet, names: readonly string[]): Promise<string[]> {
  const texts: string[] = [];
  for (const name of names) {
    texts.push(records.find(name)?.text ?? '');
    await pace();
  }
  return texts;
}

function checkBatchSize({ length }: readonly unknown[]): void {
  if (length > PATCH_SIZE_MAX)
    throw createInvalidError(`too many records: send at most ${PATCH_SIZE_MAX} per request`);
}

function checkCapacity(before: RecordSet, after: RecordSet): void {
  if (after.count > Math.max(before.count, CUSTOMER_LIMITS_MAX)) throw createFullError();
}

function rethrowAsNothingChanged(cause: unknown): never {
  if (cause instanceof OperationError) throw cause;
  throw new OperationError('unavailable', `nothing was changed: ${getErrorMessage(cause)}`, {
    cause,
  });
}
