/**
 * Reads the customer records from Redis, by following the change stream or by loading all of them. Either result is
 * verified against the stamp, the summary of the whole set in the last stream entry (redis-layout.ts).
 */

import { addWrite, type VersionVector, type WriteId } from '../../replication/version-vector.ts';
import { toLegacyText } from '../customer-record.ts';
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
  /**
   * The names of the records that 0.3.0 changed after the last stamp. Their fields in the details hash are outdated.
   * The list stops growing once it is longer than PATCH_SIZE_MAX.
   */
  readonly outdatedDetails: readonly string[];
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

/** `start` is the newest stream entry when the scan begins. `legacyBase` is needed only if 0.3.0 wrote that entry. */
export async function loadTable(
  table: RecordTable,
  start: EntryHeader,
  legacyBase: { readonly stamped: EntryHeader | null; readonly vector: VersionVector },
): Promise<LoadResult> {
  const entry = start.stamp === null ? (legacyBase.stamped ?? start) : start;
  const { stamp, epoch } = entry;
  // Without a stamp, the records' age is unknown. They get version 1, so that any concurrent write wins.
  const defaultId = stamp?.defaultId ?? formatLegacyWriteId(epoch, 1);
  const { records, outdated } = await scanRecords(table, defaultId);
  const vector =
    stamp?.vector ??
    addWrite(legacyBase.vector, formatLegacyWriteId(epoch, toVersion(entry.id) || 1));
  const copy = { records, vector, lost: stamp?.lost ?? null };
  const head = await table.readHead();
  const stored = await replay(
    table,
    { entry, copy, defaultId, outdatedDetails: outdated },
    head.entry,
  );
  if (stored === null) return { kind: 'interrupted' };
  if (matchesStamp(stored) && isIntact(stored, head)) return { kind: 'loaded', stored, head };
  return { kind: 'damaged', records: stored.copy.records, head };
}

/** Returns false if the hash sizes show that keys were evicted or deleted. `stored` must be the state at `head`. */
export function isIntact({ copy }: Stored, { entry, recordCount, detailCount }: Head): boolean {
  const hasAllDetails = entry.stamp === null || detailCount === entry.detailCount;
  return recordCount === copy.records.count && hasAllDetails;
}

export async function applyLegacyEntry(copy: Copy, entry: Entry): Promise<Copy> {
  const vector = addWrite(copy.vector, formatLegacyWriteId(entry.epoch, toVersion(entry.id)));
  return { ...copy, records: await copy.records.apply(entry.readChanges()), vector };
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
  let stored: Stored | null = null;
  for await (const entry of table.readEntries(start.entry.id, last.id)) {
    if (stored !== null) stored = await applyEntry(stored, entry);
    else if (isSameEntry(entry, start.entry)) stored = start;
    if (stored === null) return null;
  }
  return stored !== null && isSameEntry(stored.entry, last) ? stored : null;
}

async function applyEntry(stored: Stored, entry: Entry): Promise<Stored | null> {
  const { stamp } = entry;
  if (stamp !== null) {
    const records = await stored.copy.records.apply(entry.readChanges());
    const copy = { records, vector: stamp.vector, lost: stamp.lost };
    return { entry, copy, defaultId: stamp.defaultId, outdatedDetails: [] };
  }
  // A new epoch means that 0.3.0 has replaced all records.
  if (entry.epoch !== stored.entry.epoch) return null;
  const isFull = stored.outdatedDetails.length > PATCH_SIZE_MAX;
  const names = isFull ? [] : entry.readChanges().map(({ name }) => name);
  const outdatedDetails = [...new Set([...stored.outdatedDetails, ...names])];
  return { ...stored, entry, copy: await applyLegacyEntry(stored.copy, entry), outdatedDetails };
}

/** `outdated` names the records that 0.3.0 has changed or removed without updating the details hash. */
async function scanRecords(
  table: RecordTable,
  defaultId: WriteId,
): Promise<{ records: RecordSet; outdated: string[] }> {
  const details = await (await scanHash(table, table.keys.details, '')).build(compressBucket);
  const recordsBuilder = await scanHash(table, table.keys.records, defaultId);
  const outdated: string[] = [];
  const addDetail = (record: StoredRecord | undefined, detail: StoredRecord | undefined) => {
    if (detail === undefined) return record;
    const { writeId, text } = parseDetail(detail.text);
    if (record !== undefined && (text === undefined || toLegacyText(text) === record.text))
      return { name: record.name, text: text ?? record.text, writeId };
    if (outdated.length <= PATCH_SIZE_MAX) outdated.push(detail.name);
    return record;
  };
  const records = await recordsBuilder.build((bucket, index) => {
    const other = details.buckets[index] as Bucket;
    return other.count === 0 ? bucket : combineBuckets(bucket, other, addDetail);
  });
  return { records, outdated };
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
