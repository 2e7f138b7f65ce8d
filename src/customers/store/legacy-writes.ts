/**
 * Handles writes by replicas of release 0.3.0. Their entries in the change stream have no stamp (a summary of the whole
 * set, see redis-layout.ts), so they do not say which writes Redis has. That matters if this process cannot follow the
 * stream up to such an entry. This module then infers the writes from the rest of the stream.
 */

import type { DurationMs } from '../../core/time.ts';
import {
  includesAll,
  includesWrite,
  type VersionVector,
} from '../../replication/version-vector.ts';
import type { Copy } from './copy.ts';
import type { RecordTable } from './record-table.ts';
import {
  type EntryHeader,
  formatLegacyWriteId,
  RELOAD_EPOCH_PREFIX,
  toVersion,
} from './redis-layout.ts';
import { applyLegacyEntry } from './redis-table-reader.ts';

/**
 * After Redis loses its data, a replica that has no records may start a new stream. Replicas of 0.3.0 then write their
 * records back within this time.
 */
const RESTORE_MS_MAX: DurationMs = 120_000;

/** The last stream entry that a copy is known to include. */
export type Position = Pick<EntryHeader, 'id' | 'epoch'>;

export interface StreamSurvey {
  /** The last entry that has a stamp and belongs to the current epoch (see `EntryHeader`). */
  readonly stamped: EntryHeader | null;
  /** The writes that Redis is inferred to have. Used only if `stamped` is null. */
  readonly vector: VersionVector;
  /** True if this process's copy and the stream together have every write, so the records need not be loaded. */
  readonly isCovered: boolean;
}

export async function surveyStream(
  table: RecordTable,
  last: EntryHeader,
  own: Copy,
  position: Position,
): Promise<StreamSurvey> {
  let oldest: EntryHeader | null = null;
  let stamped: EntryHeader | null = null;
  let hasUnknownStamp = false;
  for await (const entry of table.readEntries('', last.id)) {
    oldest ??= entry;
    if (entry.stamp === null) continue;
    hasUnknownStamp ||= !includesAll(own.vector, entry.stamp.vector);
    if (entry.epoch === last.epoch) stamped = entry;
  }
  if (oldest === null) return { stamped, vector: {}, isCovered: false };
  const hasGap = oldest.number > 1 && toVersion(oldest.id) > toVersion(position.id);
  const isNewStream =
    oldest.stamp !== null &&
    oldest.number === 1 &&
    !oldest.epoch.startsWith(RELOAD_EPOCH_PREFIX) &&
    toVersion(last.id) - toVersion(oldest.id) < RESTORE_MS_MAX * 1000;
  return {
    stamped,
    vector: hasGap && position.epoch === last.epoch ? own.vector : {},
    isCovered: position.id !== '' && !hasGap && !hasUnknownStamp && !isNewStream,
  };
}

/** Applies the stream entries that 0.3.0 wrote, except for the writes in `known`. */
export async function applyLegacyWrites(
  table: RecordTable,
  last: EntryHeader,
  start: Copy,
  known: VersionVector,
): Promise<Copy> {
  let copy = start;
  for await (const entry of table.readEntries('', last.id)) {
    const writeId = formatLegacyWriteId(entry.epoch, toVersion(entry.id));
    if (entry.stamp === null && !includesWrite(known, writeId))
      copy = await applyLegacyEntry(copy, entry);
  }
  return copy;
}
