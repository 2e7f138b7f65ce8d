/**
 * Reads the customer records from Redis, by following the change stream or by loading all of them. Either result is
 * verified against the stamp, the summary of the whole set in the last stream entry (redis-layout.ts).
 */

import { toLegacyText } from '../records/customer-record.ts';
import { addWrite, type WriteId } from '../replication/version-vector.ts';
import { compressBucket } from './compression.ts';
import type { Copy } from './copy.ts';
import type { Bucket, StoredRecord } from './record-bucket.ts';
import { combineBuckets, type RecordSet, RecordSetBuilder } from './record-set.ts';
import type { Head, RecordTable } from './record-table.ts';
import {
  type Entry,
  type EntryHeader,
  formatLegacyWriteId,
  isSameEntry,
  parseDetail,
  toVersion,
} from './redis-layout.ts';

/** The maximum number of changes that are written in place. A larger write replaces all records. */
export const PATCH_SIZE_MAX = 1000;

/** What Redis holds as of a stream entry. */
export interface Stored {
  readonly entry: EntryHeader;
  readonly copy: Copy;
  readonly defaultId: WriteId;
}

export type LoadResult =
  | { readonly kind: 'loaded'; readonly stored: Stored; readonly head: Head }
  /** The records do not match their stamp or count. */
  | { readonly kind: 'damaged'; readonly records: RecordSet; readonly head: Head }
  /** The records were replaced during the scan. */
  | { readonly kind: 'interrupted' };

/**
 * Applies the stream entries from `start` to `last`. Returns null if entries are missing or the result fails
 * verification.
 */
export async function followStream(
  table: RecordTable,
  start: Stored,
  last: EntryHeader,
): Promise<Stored | null> {
  const stored = await replay(table, start, last);
  return stored !== null && matchesStamp(stored) ? stored : null;
}

/**
 * `entry` is the newest stream entry when the scan begins. If 0.3.0 wrote that entry, it has no stamp.
 */
export async function loadTable(table: RecordTable, entry: EntryHeader): Promise<LoadResult> {
  const { stamp, epoch } = entry;
  // Without a stamp, the records' age is unknown. They get version 1, so that any concurrent write wins.
  const defaultId = stamp?.defaultId ?? formatLegacyWriteId(epoch, 1);
  const records = await scanRecords(table, defaultId);
  const vector =
    stamp?.vector ?? addWrite({}, formatLegacyWriteId(epoch, toVersion(entry.id) || 1));
  const copy = { records, vector, lost: stamp?.lost ?? null };
  const head = await table.readHead();
  const stored = await replay(table, { entry, copy, defaultId }, head.entry);
  if (stored === null) return { kind: 'interrupted' };
  if (matchesStamp(stored) && isIntact(stored, head)) return { kind: 'loaded', stored, head };
  return { kind: 'damaged', records: stored.copy.records, head };
}

/** Returns false if the hash sizes show that keys were evicted or deleted. `stored` must be the state at `head`. */
export function isIntact({ copy }: Stored, { entry, recordCount, detailCount }: Head): boolean {
  const hasAllDetails = entry.stamp === null || detailCount === entry.detailCount;
  return recordCount === copy.records.count && hasAllDetails;
}

function matchesStamp({ entry: { stamp }, copy: { records } }: Stored): boolean {
  return stamp === null || (stamp.count === records.count && stamp.digest === records.digest);
}

async function replay(
  table: RecordTable,
  start: Stored,
  last: EntryHeader,
): Promise<Stored | null> {
  if (isSameEntry(start.entry, last)) return start;
  let { records } = start.copy;
  let reached: Entry | null = null;
  // A writer that is catching up loses to every write in the meantime, so small entries are applied together.
  const changes: StoredRecord[] = [];
  for await (const entry of table.readEntries(start.entry.id, last.id)) {
    if (reached === null) {
      if (!isSameEntry(entry, start.entry)) return null;
    } else {
      // An entry of 0.3.0 has no stamp, and cannot be verified.
      if (entry.stampText === '') return null;
      changes.push(...entry.readChanges());
    }
    reached = entry;
    if (changes.length >= PATCH_SIZE_MAX) records = await records.apply(changes.splice(0));
  }
  if (reached === null || !isSameEntry(reached, last) || last.stamp === null) return null;
  const { vector, lost, defaultId } = last.stamp;
  return { entry: last, copy: { records: await records.apply(changes), vector, lost }, defaultId };
}

async function scanRecords(table: RecordTable, defaultId: WriteId): Promise<RecordSet> {
  const details = await (await scanHash(table, table.keys.details, '')).build(compressBucket);
  const recordsBuilder = await scanHash(table, table.keys.records, defaultId);
  return recordsBuilder.build((bucket, index) => {
    const other = details.buckets[index] as Bucket;
    return other.count === 0 ? bucket : combineBuckets(bucket, other, addDetail);
  });
}

function addDetail(record: StoredRecord | undefined, detail: StoredRecord | undefined) {
  if (record === undefined || detail === undefined) return record;
  const { writeId, text } = parseDetail(detail.text);
  // Stored data can have details that are older than their record. The `records` hash then decides.
  if (text !== undefined && toLegacyText(text) !== record.text) return record;
  return { name: record.name, text: text ?? record.text, writeId };
}

async function scanHash(
  table: RecordTable,
  hash: string,
  writeId: WriteId,
): Promise<RecordSetBuilder> {
  const builder = new RecordSetBuilder();
  await table.scan(hash, (name, text) => builder.add({ name, text, writeId }));
  return builder;
}
