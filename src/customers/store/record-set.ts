/**
 * An immutable set of customer records. A change creates a new set, which shares the unchanged buckets (packed groups
 * of records). So changes are cheap, and do not disturb a snapshot or restore that is reading the old set. Long
 * operations yield to the event loop, so that requests are not delayed.
 */

import { pace } from '../../runtime/pacer.ts';
import { CompressingTextBuilder } from './compression.ts';
import {
  addDigests,
  BUCKET_COUNT,
  type Bucket,
  changeRecord,
  createBucket,
  EMPTY_BUCKET,
  findBucketIndex,
  findRecord,
  listRecords,
  packRecord,
  readFirstName,
  type StoredRecord,
} from './record-bucket.ts';

/** The records that two sets have under the same name. At least one is defined. */
type RecordPair = [own: StoredRecord | undefined, other: StoredRecord | undefined];

/** Returns the record to keep. */
type Resolve = (...pair: RecordPair) => StoredRecord | undefined;

export class RecordSet {
  static readonly EMPTY = new RecordSet(new Array<Bucket>(BUCKET_COUNT).fill(EMPTY_BUCKET));

  readonly buckets: readonly Bucket[];
  readonly count: number = 0;
  readonly digest: number = 0;

  constructor(buckets: readonly Bucket[]) {
    this.buckets = buckets;
    for (const { count, digest } of buckets) {
      if (count === 0) continue;
      this.count += count;
      this.digest = addDigests(this.digest, digest);
    }
  }

  /** Rebuilds a set from its non-empty buckets, in any order. */
  static fromBuckets(filled: readonly Bucket[]): RecordSet {
    const buckets = RecordSet.EMPTY.buckets.slice();
    for (const bucket of filled) buckets[findBucketIndex(readFirstName(bucket))] = bucket;
    return new RecordSet(buckets);
  }

  find(name: string): StoredRecord | undefined {
    return findRecord(this.buckets[findBucketIndex(name)] as Bucket, name);
  }

  async apply(changes: readonly StoredRecord[]): Promise<RecordSet> {
    if (changes.length === 0) return this;
    const buckets = this.buckets.slice();
    for (const change of changes) {
      const index = findBucketIndex(change.name);
      buckets[index] = changeRecord(buckets[index] as Bucket, change);
      await pace();
    }
    return new RecordSet(buckets);
  }

  /** Yields the records bucket by bucket. */
  async *list(): AsyncGenerator<StoredRecord[]> {
    for (const bucket of this.buckets) {
      if (bucket.count === 0) continue;
      yield listRecords(bucket);
      await pace();
    }
  }

  /** Calls `resolve` for each name in either set. Buckets for which `shouldSkip` is true stay as they are. */
  async combine(
    other: RecordSet,
    resolve: Resolve,
    shouldSkip: (own: Bucket, other: Bucket) => boolean,
  ): Promise<RecordSet> {
    const buckets = this.buckets.slice();
    for (let index = 0; index < BUCKET_COUNT; index += 1) {
      const [a, b] = [buckets[index] as Bucket, other.buckets[index] as Bucket];
      if (a.count + b.count === 0 || shouldSkip(a, b)) continue;
      buckets[index] = combineBuckets(a, b, resolve);
      await pace();
    }
    return new RecordSet(buckets);
  }

  /** Yields the records that differ in `target`, bucket by bucket. */
  async *listDifferences(target: RecordSet): AsyncGenerator<RecordPair[]> {
    for (let index = 0; index < BUCKET_COUNT; index += 1) {
      const [a, b] = [this.buckets[index] as Bucket, target.buckets[index] as Bucket];
      if (a.digest === b.digest) continue;
      yield [...pairRecords(a, b)].filter(
        ([before, after]) => before?.writeId !== after?.writeId || before?.text !== after?.text,
      );
      await pace();
    }
  }

  /** Returns the changes that turn this set into `target`, or null if there are more than `countMax`. */
  async diff(target: RecordSet, countMax: number): Promise<StoredRecord[] | null> {
    const changes: StoredRecord[] = [];
    for await (const pairs of this.listDifferences(target)) {
      for (const [before, after] of pairs)
        changes.push(after ?? { ...(before as StoredRecord), text: '' });
      if (changes.length > countMax) return null;
    }
    return changes;
  }
}

/** Calls `resolve` for each name in either bucket. Returns `own` itself if nothing changes. */
export function combineBuckets(own: Bucket, other: Bucket, resolve: Resolve): Bucket {
  let isChanged = false;
  const lines: string[] = [];
  for (const pair of pairRecords(own, other)) {
    const record = resolve(...pair);
    isChanged ||= record !== pair[0];
    if (record !== undefined) lines.push(packRecord(record));
  }
  return isChanged ? createBucket(lines.join('')) : own;
}

function* pairRecords(a: Bucket, b: Bucket): Generator<RecordPair> {
  const others = new Map(listRecords(b).map((record) => [record.name, record]));
  for (const record of listRecords(a)) {
    yield [record, others.get(record.name)];
    others.delete(record.name);
  }
  for (const record of others.values()) yield [undefined, record];
}

/** Builds a large set faster than `apply`. If a name is added twice, the last record wins. */
export class RecordSetBuilder {
  readonly #pending = new Map<number, CompressingTextBuilder>();

  add(record: StoredRecord): void {
    const index = findBucketIndex(record.name);
    const pending = this.#pending.getOrInsertComputed(index, () => new CompressingTextBuilder());
    pending.append(packRecord(record));
  }

  /** Calls `finish` on each bucket as soon as it is built, so that only one unfinished bucket is in memory. */
  async build(finish: (bucket: Bucket, index: number) => Bucket): Promise<RecordSet> {
    const buckets: Bucket[] = [];
    for (let index = 0; index < BUCKET_COUNT; index += 1) {
      const pending = this.#pending.get(index);
      this.#pending.delete(index);
      const added = pending && createBucket(pending.toString());
      buckets.push(finish(added ?? EMPTY_BUCKET, index));
      if (added !== undefined) await pace();
    }
    return new RecordSet(buckets);
  }
}
