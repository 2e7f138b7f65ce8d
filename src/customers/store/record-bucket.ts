/**
 * A bucket is a group of customer records packed into one text. A million records then need only a few thousand
 * objects, which keeps garbage collection short. Snapshot files store the packed text, and Redis stores the sum of the
 * buckets' digests, so the text format and the hash function must not change.
 */

import type { WriteId } from '../replication/version-vector.ts';
import { OffHeapText } from './off-heap-text.ts';

export interface StoredRecord {
  /** See `formatRecordName`. */
  readonly name: string;
  /** In a change, '' removes the record. */
  readonly text: string;
  readonly writeId: WriteId;
}

export interface Bucket {
  /** Each record is `\rNAME\tTEXT\tWRITE_ID`, in ascending order. Names are unique. */
  readonly packed: OffHeapText;
  readonly count: number;
  /** The sum of the records' hashes, which does not depend on their order. */
  readonly digest: number;
}

export const EMPTY_BUCKET: Bucket = { packed: new OffHeapText(''), count: 0, digest: 0 };
export const BUCKET_COUNT = 4096;
const DIGEST_MODULUS = 2 ** 48;
const RECORD_START = '\r'.charCodeAt(0);
const FIELD_END = '\t'.charCodeAt(0);

/** The field name in Redis. Domains contain no line break. */
export function formatRecordName(domain: string, descriptor: string): string {
  return `${domain}\n${descriptor}`;
}

export function parseRecordName(name: string): { domain: string; descriptor: string } {
  const end = name.indexOf('\n');
  return { domain: name.slice(0, end), descriptor: name.slice(end + 1) };
}

export function findBucketIndex(name: string): number {
  return hashText(name) % BUCKET_COUNT;
}

export function addDigests(a: number, b: number): number {
  return (a + b + DIGEST_MODULUS) % DIGEST_MODULUS;
}

export function packRecord({ name, text, writeId }: StoredRecord): string {
  // `join` creates one string object. A template literal would create several, which slows garbage collection.
  return ['\r', escapeField(name), '\t', escapeField(text), '\t', writeId].join('');
}

/** The records may be in any order. If a name occurs several times, the last record wins. */
export function createBucket(packed: string): Bucket {
  const all = splitLines(packed);
  const lines = [...new Map(all.map((line) => [line.slice(0, line.indexOf('\t')), line])).values()];
  return {
    packed: new OffHeapText(['', ...lines.sort()].join('\r')),
    count: lines.length,
    digest: lines.reduce((sum, line) => addDigests(sum, hashText(line)), 0),
  };
}

export function listRecords({ packed }: Bucket): StoredRecord[] {
  return splitLines(packed.slice()).map(unpackLine);
}

export function listDomainRecords({ packed }: Bucket, domain: string): StoredRecord[] {
  // Every name in the domain starts with `DOMAIN\n`. `\v` is the character after `\n`, so `DOMAIN\v` ends the range.
  const prefix = `\r${escapeField(domain)}`;
  const range = packed.slice(seekLine(packed, `${prefix}\n`), seekLine(packed, `${prefix}\v`));
  return splitLines(range).map(unpackLine);
}

export function readFirstName({ packed }: Bucket): string {
  return unescapeField(packed.slice(1, packed.findNext(FIELD_END, 0)));
}

export function findRecord({ packed }: Bucket, name: string): StoredRecord | undefined {
  const [start, end] = findLine(packed, name);
  return start === end ? undefined : unpackLine(packed.slice(start + 1, end));
}

export function changeRecord({ packed, count, digest }: Bucket, change: StoredRecord): Bucket {
  const [start, end] = findLine(packed, change.name);
  const before = packed.slice(start, end);
  const after = change.text === '' ? '' : packRecord(change);
  return {
    packed: new OffHeapText(packed.slice(0, start) + after + packed.slice(end)),
    count: count + Math.sign(after.length) - Math.sign(before.length),
    digest: addDigests(digest, hashPacked(after) - hashPacked(before)),
  };
}

function hashPacked(record: string): number {
  return record === '' ? 0 : hashText(record.slice(1));
}

/** If the name is absent, returns an empty range at the offset where it belongs. */
function findLine(packed: OffHeapText, name: string): readonly [start: number, end: number] {
  const prefix = `\r${escapeField(name)}\t`;
  const start = seekLine(packed, prefix);
  return [start, packed.compareAt(start, prefix) === 0 ? findLineEnd(packed, start) : start];
}

/** Returns the offset of the first line that does not sort before `prefix`, by binary search. */
function seekLine(packed: OffHeapText, prefix: string): number {
  let low = 0;
  let high = packed.length;
  while (low < high) {
    const start = packed.findPrevious(RECORD_START, (low + high) >>> 1);
    if (packed.compareAt(start, prefix) < 0) low = findLineEnd(packed, start);
    else high = start;
  }
  return low;
}

function findLineEnd(packed: OffHeapText, start: number): number {
  return packed.findNext(RECORD_START, start + 1);
}

function splitLines(packed: string): string[] {
  return packed.split('\r').slice(1);
}

function unpackLine(line: string): StoredRecord {
  const [first, last] = [line.indexOf('\t'), line.lastIndexOf('\t')];
  return {
    name: unescapeField(line.slice(0, first)),
    text: unescapeField(line.slice(first + 1, last)),
    writeId: line.slice(last + 1),
  };
}

function escapeField(text: string): string {
  return /[%\t\r]/.test(text) ? text.replace(/[%\t\r]/g, encodeURIComponent) : text;
}

function unescapeField(text: string): string {
  return text.includes('%') ? decodeURIComponent(text) : text;
}

/** A 48-bit hash that combines two multiplicative hashes. It detects accidental corruption and is not cryptographic. */
export function hashText(text: string): number {
  let low = 0x811c9dc5;
  let high = 0x9e3779b9;
  for (let index = 0; index < text.length; index += 1) {
    const code = text.charCodeAt(index);
    low = Math.imul(low ^ code, 0x01000193);
    high = Math.imul(high ^ code, 0x5bd1e995);
    high ^= high >>> 15;
  }
  low = Math.imul(low ^ (low >>> 16), 0x85ebca6b);
  return (high >>> 16) * 2 ** 32 + ((low ^ (low >>> 13)) >>> 0);
}
