/** One copy of all customer records. Each replica, each snapshot file and Redis has its own. */

import {
  includesAll,
  joinVectors,
  mergeItem,
  type VersionVector,
} from '../../replication/version-vector.ts';
import { RecordSet } from './record-set.ts';

export interface Copy {
  readonly records: RecordSet;
  /** The writes that `records` includes. */
  readonly vector: VersionVector;
  /** Writes that Redis has lost and that no known copy has. Null if there are none. */
  readonly lost: VersionVector | null;
}

export const EMPTY_COPY: Copy = { records: RecordSet.EMPTY, vector: {}, lost: null };

/** Returns a copy with the writes of both. Returns `stored` itself if it already includes all writes of `own`. */
export async function mergeCopies(own: Copy, stored: Copy): Promise<Copy> {
  if (includesAll(stored.vector, own.vector)) return stored;
  if (includesAll(own.vector, stored.vector)) return own;
  const vector = joinVectors(own.vector, stored.vector);
  const lost = joinVectors(own.lost ?? {}, stored.lost ?? {});
  const records = await mergeRecords(own, stored);
  return { records, vector, lost: includesAll(vector, lost) ? null : lost };
}

export function mergeRecords(own: Copy, other: Copy): Promise<RecordSet> {
  return own.records.combine(
    other.records,
    (a, b) => mergeItem([a, own.vector], [b, other.vector]),
    (a, b) => a.digest === b.digest,
  );
}
