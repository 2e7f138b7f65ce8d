/** Keeps imports from filling Redis. No customer key has a TTL, so a full Redis would evict counters instead. */

import { OperationError } from '../../core/operation-error.ts';
import { isJsonRecord } from '../records/customer-record.ts';
import { readRedisInfo } from '../replication/redis-info.ts';
import type { StoredRecord } from './record-bucket.ts';
import { RecordSet } from './record-set.ts';
import { findCommonWriteId } from './record-table.ts';
import type { RedisCaller } from './redis-layout.ts';
import { PATCH_SIZE_MAX } from './redis-table-reader.ts';

/** What Redis needs for a hash field besides its text, including its share of a hash table that is being resized. */
const FIELD_OVERHEAD_BYTES = 80;
/** The allocator rounds sizes up. */
const TEXT_FACTOR = 1.2;
/** A change in place is stored in the hashes and the change stream, and passes through Redis's buffers. */
const COPIES_PER_CHANGE = 3;
/** Covers the history, the undo data and new counters. It is this share of the estimate, plus a fixed amount. */
const RESERVE_FACTOR = 0.2;
const RESERVE_BYTES = 262_144;
const SAMPLE_SIZE = 10_000;

/** Rejects if Redis has a `maxmemory` and lacks the room. Resolves if Redis denies INFO, which is the only source. */
export async function checkRoom(
  redis: RedisCaller,
  estimateBytes: () => number | Promise<number>,
): Promise<void> {
  const info = await readRedisInfo(redis, 'memory');
  const maxBytes = info.get('maxmemory') ?? 0;
  if (maxBytes === 0) return;
  const usedBytes = (info.get('used_memory') ?? 0) - (info.get('mem_not_counted_for_evict') ?? 0);
  const neededBytes = (await estimateBytes()) * (1 + RESERVE_FACTOR) + RESERVE_BYTES;
  if (usedBytes + neededBytes <= maxBytes) return;
  throw new OperationError(
    'full',
    `nothing was changed: the import needs about ${formatSize(neededBytes)} in Redis, which has ${formatSize(maxBytes - usedBytes)} free and would evict counters. Raise maxmemory. An import with more than ${PATCH_SIZE_MAX} changes needs room for a second copy of all records`,
  );
}

function formatSize(bytes: number): string {
  return `${(Math.max(0, bytes) / 2 ** 20).toFixed(1)} MiB`;
}

/** Returns the additional Redis memory that is in use at the peak of writing `next`. */
export async function estimateWriteBytes(current: RecordSet, next: RecordSet): Promise<number> {
  const changes = await current.diff(next, PATCH_SIZE_MAX);
  if (changes !== null) return COPIES_PER_CHANGE * estimateRecordBytes(changes, '');
  // A hash assigns the records to buckets, so some of the buckets are a random sample.
  const step = Math.ceil(next.count / SAMPLE_SIZE);
  const sample = new RecordSet(next.buckets.filter((_, index) => index % step === 0));
  const defaultId = await findCommonWriteId(sample);
  let bytes = 0;
  for await (const records of sample.list()) bytes += estimateRecordBytes(records, defaultId);
  return (bytes * next.count) / Math.max(1, sample.count);
}

function estimateRecordBytes(records: readonly StoredRecord[], defaultId: string): number {
  let bytes = 0;
  for (const { name, text, writeId } of records) {
    const field = FIELD_OVERHEAD_BYTES + TEXT_FACTOR * Buffer.byteLength(name + text);
    const hasDetail = writeId !== defaultId || isJsonRecord(text);
    bytes += hasDetail ? 2 * field + writeId.length : field;
  }
  return bytes;
}
