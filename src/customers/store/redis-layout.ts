/**
 * How customer records are stored in Redis. The `records` hash has one field per record, and the `details` hash adds
 * what the short syntax cannot express. Replicas follow a stream of changes. Each stream entry has a stamp: a summary
 * of the whole set after the write.
 *
 * Every load verifies both hashes, so a write must keep both up to date. No key has a TTL, so the `volatile-*` policies
 * evict none.
 */

import { formatHashTag } from '../../core/hash-tag.ts';
import { toLegacyText } from '../records/customer-record.ts';
import { formatWriteId, type VersionVector, type WriteId } from '../replication/version-vector.ts';
import type { StoredRecord } from './record-bucket.ts';
import type { Recovery } from './recovery.ts';

export interface RedisCaller {
  call(command: string, args: readonly (string | number)[]): Promise<unknown>;
}

/** `key` is the prefix of all keys, and also their hash tag, which keeps them on one cluster node. */
export function formatKeys(key: string) {
  const format = (suffix: string): string => `${key}:standing${suffix}${formatHashTag(key)}`;
  return {
    /** A Redis hash with each record's text, reduced to the short syntax (`toLegacyText`). */
    records: format(''),
    /**
     * A Redis hash of `WRITE_ID [TEXT]`. A record appears here only if its write ID is not the stamp's `defaultId`, or
     * if `records` lacks part of its text.
     */
    details: format('-details'),
    /** The latest changes. */
    stream: format('-news'),
    /** The two streams of intent-log.ts. */
    intents: [format('-intents'), format('-replacements')],
    history: format('-history'),
    editHistory: format('-edit-history'),
    undo: format('-undo'),
    /** Holds `OWNER EXPIRY` while a replica prepares a change that is too large for one script. */
    lock: format('-lock'),
    nextRecords: format('-next'),
    nextDetails: format('-next-details'),
    formatImport: (slot: number): string => format(`-import-${slot}`),
  } as const;
}
export type CustomerKeys = ReturnType<typeof formatKeys>;

/** A summary of the whole set after a stream entry. Replicas verify their copy against it. */
export interface Stamp {
  readonly vector: VersionVector;
  /** The writes that Redis has lost and that no known copy has. Null if there are none. */
  readonly lost: VersionVector | null;
  readonly count: number;
  readonly digest: number;
  /** The write ID of the records that are not in the details hash. */
  readonly defaultId: WriteId;
  /** The latest recovery. Each write copies it from the previous stamp. */
  readonly recovery?: Recovery | undefined;
}

/** The fields of a stream entry, without its changes. */
export interface EntryHeader {
  /** '' if the stream is empty. */
  readonly id: string;
  /** A random ID for a run of entries. `number` counts the entries from 1 within each epoch. */
  readonly epoch: string;
  readonly number: number;
  /** Null if 0.3.0 wrote the entry. */
  readonly stamp: Stamp | null;
  /** `stamp` as stored, or ''. A stream ID can recur after a failover, so entries are compared by both ID and stamp. */
  readonly stampText: string;
  /** The size of the details hash after a stamped entry. */
  readonly detailCount: number;
}

type EntryIdentity = Pick<EntryHeader, 'id' | 'stampText'>;

/** The stamp stays unparsed, because it can list hundreds of writers, and only the last entry's is needed. */
export interface Entry extends EntryIdentity {
  readChanges(): StoredRecord[];
}

/**
 * `fields` alternates names and values. The names are `life` (the epoch), `number`, `news` (the changes) and, since
 * 0.4.0, `details`, `stamp` and `detailCount`.
 */
export type RawEntry = readonly [id: string, fields: readonly string[]];

export function parseEntry([id, fields]: RawEntry): Entry {
  const [, , , , , news = '[]', , details = '[]', , stampText = ''] = fields;
  const readChanges = (): StoredRecord[] => {
    const texts = JSON.parse(news) as string[];
    const values = JSON.parse(details) as string[];
    return values.map((detail, index) => ({
      name: texts[2 * index] ?? '',
      text: texts[2 * index + 1] ?? '',
      ...parseDetail(detail),
    }));
  };
  return { id, stampText, readChanges };
}

export function parseEntryHeader([id, fields]: RawEntry): EntryHeader {
  const [, epoch = '', , number] = fields;
  const stampText = fields[9] ?? '';
  const stamp = stampText === '' ? null : (JSON.parse(stampText) as Stamp);
  const detailCount = Number(fields[11] ?? 0);
  return { id, epoch, number: Number(number ?? 0), stamp, stampText, detailCount };
}

export function isSameEntry(a: EntryIdentity, b: EntryIdentity): boolean {
  return a.id === b.id && a.stampText === b.stampText;
}

/** Converts a stream ID, which is `MS-SEQUENCE`, to a version as used in write IDs. */
export function toVersion(streamId: string): number {
  const [ms = 0, sequence = 0] = streamId.split('-').map(Number);
  return ms * 1000 + Math.min(sequence, 999);
}

/** All replicas of 0.3.0 count as one writer per epoch. */
export function formatLegacyWriteId(epoch: string, version: number): WriteId {
  return formatWriteId(version, `v3${epoch.slice(-6)}`);
}

/** The write ID of records whose age is unknown, because Redis has the records but no stream. */
export const UNDATED_ID = formatLegacyWriteId('', 1);

function formatDetail({ text, writeId }: StoredRecord, legacyText: string): string {
  return text === legacyText ? writeId : `${writeId} ${text}`;
}

export function parseDetail(detail: string): { writeId: WriteId; text?: string } {
  const end = detail.indexOf(' ');
  if (end === -1) return { writeId: detail };
  return { writeId: detail.slice(0, end), text: detail.slice(end + 1) };
}

/** Returns the record's values in the records hash and the details hash, where '' means no field. */
export function formatValues(record: StoredRecord, defaultId: WriteId): [string, string] {
  if (record.text === '') return ['', ''];
  const legacyText = toLegacyText(record.text);
  const detail = formatDetail(record, legacyText);
  return [legacyText, detail === defaultId ? '' : detail];
}
