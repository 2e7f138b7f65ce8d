/**
 * Reads and writes the customer records in Redis. Every write appends an entry to the change stream, and succeeds only
 * if the last entry is still the one that the writer read. redis-layout.ts describes the keys and defines the terms
 * stamp, details and epoch.
 */

import { randomUUID } from 'node:crypto';
import { OperationError } from '../../core/operation-error.ts';
import type { WallMs } from '../../core/time.ts';
import { pace } from '../../runtime/pacer.ts';
import type { WriteId } from '../replication/version-vector.ts';
import type { Copy } from './copy.ts';
import type { HistoryNote } from './customer-store.ts';
import { findIntentKind, type Intent, IntentLog } from './intent-log.ts';
import type { StoredRecord } from './record-bucket.ts';
import type { RecordSet } from './record-set.ts';
import type { Recovery } from './recovery.ts';
import {
  type CustomerKeys,
  type Entry,
  type EntryHeader,
  formatKeys,
  formatValues,
  parseEntry,
  parseEntryHeader,
  type RawEntry,
  type RedisCaller,
  type Stamp,
  UNDATED_ID,
} from './redis-layout.ts';
import {
  LOCK_SCRIPT,
  PATCH_SCRIPT,
  READ_HEAD_SCRIPT,
  STAGE_SCRIPT,
  SWAP_SCRIPT,
  TRIM_SCRIPT,
  UNLOCK_SCRIPT,
} from './redis-scripts.ts';

/** The last stream entry, and the actual sizes of the hashes. */
export interface Head {
  readonly entry: EntryHeader;
  readonly recordCount: number;
  readonly detailCount: number;
  /** The Redis clock in microseconds. It dates the writes, because the clocks of replicas may disagree. */
  readonly timeUs: number;
}

export interface Write {
  readonly head: Head;
  readonly copy: Copy;
  readonly history: readonly HistoryNote[];
  readonly intents: readonly Intent[];
  readonly recovery: Recovery | undefined;
}

type HeadReply = [
  last: RawEntry,
  recordCount: number,
  detailCount: number,
  lock: string,
  time: [seconds: string | number, microseconds: string | number],
  intents: RawEntry[][],
];

export interface Patch extends Write {
  /** Turns the records at `head` into `copy`. Names are unique. */
  readonly changes: readonly StoredRecord[];
  readonly defaultId: WriteId;
}

/** Nothing was written, because another replica holds the lock (`locked`) or has written first (`moved`). */
export class WriteConflict extends OperationError {
  readonly kind: 'locked' | 'moved';

  constructor(kind: 'locked' | 'moved') {
    const cause =
      kind === 'locked'
        ? 'another replica is importing or restoring customer limits'
        : 'other replicas are changing customer limits';
    super('conflict', `nothing was changed: ${cause}. Try again`);
    this.kind = kind;
  }
}

const INCOMPLETE_REASON =
  'Redis evicted or lost customer limits while they were being written. Raise maxmemory, and use a volatile-* policy';

/** Nothing was written, because the temporary hashes of a large write were incomplete. */
export class IncompleteWrite extends OperationError {
  readonly reason = INCOMPLETE_REASON;

  constructor() {
    super('unavailable', `nothing was changed: ${INCOMPLETE_REASON}`);
  }
}

const RECORDS_PER_CALL = 500;
/** This is small, because one stream entry can hold 1,000 changes. */
const ENTRIES_PER_CALL = 8;

export class RecordTable {
  readonly keys: CustomerKeys;
  /** Includes the intents of every write that this process has read or made. */
  readonly intents = new IntentLog();
  /** The last ID that was read from each intent stream. */
  readonly #intentIds = ['', ''];
  readonly #redis: RedisCaller;
  readonly #wallNow: () => WallMs;
  readonly #owner = randomUUID();
  #isLockHeld = false;

  constructor(key: string, redis: RedisCaller, wallNow: () => WallMs) {
    this.keys = formatKeys(key);
    this.#redis = redis;
    this.#wallNow = wallNow;
  }

  /** Also removes the lock and the temporary hashes of an abandoned write. */
  async readHead(): Promise<Head> {
    const reply = (await this.#run(READ_HEAD_SCRIPT, this.#intentIds)) as HeadReply;
    const [last, recordCount, detailCount, lock, [seconds, microseconds], intents] = reply;
    for (const [kind, entries] of intents.entries()) {
      this.intents.add(entries.map(([, [, text = '']]) => JSON.parse(text) as Intent));
      this.#intentIds[kind] = entries.at(-1)?.[0] ?? this.#intentIds[kind] ?? '';
    }
    const [owner, expiry] = lock.split(' ');
    const isAbandoned = owner === this.#owner || Number(expiry) <= this.#wallNow();
    if (isAbandoned && !this.#isLockHeld) await this.#run(UNLOCK_SCRIPT, []);
    const timeUs = Number(seconds) * 1e6 + Number(microseconds);
    return { entry: parseEntryHeader(last), recordCount, detailCount, timeUs };
  }

  async trimStream(): Promise<void> {
    await this.#run(TRIM_SCRIPT, []);
  }

  /** Yields the stream entries between two IDs, including both. */
  async *readEntries(firstId: string, lastId: string): AsyncGenerator<Entry> {
    if (lastId === '') return;
    for (let from = firstId || '-'; ;) {
      const args = [this.keys.stream, from, lastId, 'COUNT', ENTRIES_PER_CALL];
      const entries = ((await this.#redis.call('XRANGE', args)) as RawEntry[]).map(parseEntry);
      yield* entries;
      const id = entries[ENTRIES_PER_CALL - 1]?.id ?? lastId;
      if (id === lastId) return;
      from = `(${id}`;
    }
  }

  /** A field can be visited twice, and a failover can skip fields, so the caller must verify the result. */
  async scan(hash: string, visit: (name: string, value: string) => void): Promise<void> {
    let cursor = '0';
    do {
      const reply = await this.#redis.call('HSCAN', [hash, cursor, 'COUNT', RECORDS_PER_CALL]);
      const [next, texts] = reply as [string, string[]];
      for (let index = 0; index < texts.length; index += 2)
        visit(texts[index] as string, texts[index + 1] as string);
      cursor = next;
      await pace();
    } while (cursor !== '0');
  }

  /** Keeps other replicas from writing during `task`. Calls may be nested, but not concurrent. */
  async withLock<T>(task: () => Promise<T>): Promise<T> {
    if (this.#isLockHeld) return task();
    await this.#run(LOCK_SCRIPT, []);
    this.#isLockHeld = true;
    try {
      return await task();
    } finally {
      this.#isLockHeld = false;
      // If this fails, `readHead` releases the lock later.
      await this.#run(UNLOCK_SCRIPT, []).catch(() => {});
    }
  }

  /** Writes a few changes in place. Returns the new head. */
  patch({ changes, defaultId, ...write }: Patch): Promise<Head> {
    const { recordCount, detailCount } = write.head;
    const rows = changes.map((change) => [change.name, ...formatValues(change, defaultId)]);
    const news = JSON.stringify(rows.flatMap((row) => row.slice(0, 2)));
    const details = JSON.stringify(rows.map(([, , detail]) => detail || defaultId));
    const fields = { news, details, defaultId };
    return this.#append(PATCH_SCRIPT, write, fields, [recordCount, detailCount, ...rows.flat()]);
  }

  /**
   * Writes all records to temporary hashes, which replace the current hashes once they are complete. Returns the new
   * head.
   */
  rewrite(write: Write): Promise<Head> {
    return this.withLock(async () => {
      const { records } = write.copy;
      const defaultId = await findCommonWriteId(records);
      await this.#run(LOCK_SCRIPT, []);
      const detailCount = await this.#stage(write.head.entry, records, defaultId);
      const fields = { news: '[]', details: '[]', defaultId };
      return this.#append(SWAP_SCRIPT, write, fields, [records.count, detailCount]);
    });
  }

  /** Fills the temporary hashes. Returns the number of fields in the details hash. */
  async #stage(last: EntryHeader, records: RecordSet, defaultId: WriteId): Promise<number> {
    let detailCount = 0;
    const batch: string[] = [];
    const flush = () => this.#run(STAGE_SCRIPT, [last.id, last.stampText, ...batch.splice(0)]);
    for await (const bucket of records.list()) {
      for (const record of bucket) {
        const [text, detail] = formatValues(record, defaultId);
        batch.push(record.name, text, detail);
        if (detail !== '') detailCount += 1;
        if (batch.length >= 3 * RECORDS_PER_CALL) await flush();
      }
    }
    await flush();
    return detailCount;
  }

  async #append(
    script: string,
    { head, copy: { records, vector, lost }, history, intents, recovery }: Write,
    fields: { news: string; details: string; defaultId: WriteId },
    extraArgs: readonly (string | number)[],
  ): Promise<Head> {
    const { news, details, defaultId } = fields;
    const [epoch, number] = [head.entry.epoch || randomUUID(), head.entry.number + 1];
    const { count, digest } = records;
    const stamp: Stamp = { vector, lost, count, digest, defaultId, recovery };
    const stampText = JSON.stringify(stamp);
    const notes = history.map(({ domain, descriptor, text }) =>
      [domain, descriptor, text].map((field) => field.toWellFormed()),
    );
    const expected = [head.entry.id, head.entry.stampText];
    const intentRows = intents.map((intent) => [findIntentKind(intent), JSON.stringify(intent)]);
    const values = [epoch, number, news, details, stampText, JSON.stringify([notes, intentRows])];
    const reply = await this.#run(script, [...expected, ...values, ...extraArgs]);
    const [id, detailCount] = reply as [string, number];
    const entry = { id, epoch, number, stamp, stampText, detailCount };
    this.intents.add(intents);
    return { entry, recordCount: count, detailCount, timeUs: head.timeUs };
  }

  async #run(script: string, args: readonly (string | number)[]): Promise<unknown> {
    const { records, details, stream, history, lock, nextRecords, nextDetails, intents } =
      this.keys;
    const keys = [records, details, stream, history, lock, nextRecords, nextDetails, ...intents];
    const caller = [this.#owner, Math.floor(this.#wallNow())];
    const reply = await this.#redis.call('EVAL', [
      script,
      keys.length,
      ...keys,
      ...caller,
      ...args,
    ]);
    if (reply === 'locked' || reply === 'moved') throw new WriteConflict(reply);
    if (reply === 'incomplete') throw new IncompleteWrite();
    return reply;
  }
}

/**
 * Returns the write ID of the majority of records, if there is one (Boyer-Moore vote). It becomes the `defaultId`, so
 * those records need not repeat it in the details hash.
 */
export async function findCommonWriteId(records: RecordSet): Promise<WriteId> {
  let candidate = UNDATED_ID;
  let lead = 0;
  for await (const bucket of records.list()) {
    for (const { writeId } of bucket) {
      if (lead === 0) candidate = writeId;
      lead += writeId === candidate ? 1 : -1;
    }
  }
  return candidate;
}
