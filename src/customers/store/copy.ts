/** One copy of all customer records. Each replica, each snapshot file and Redis has its own. */

import type { VersionVector } from '../replication/version-vector.ts';
import { RecordSet } from './record-set.ts';

export interface Copy {
  readonly records: RecordSet;
  /** The writes that `records` includes. */
  readonly vector: VersionVector;
  /** Writes that Redis has lost and that no known copy has. Null if there are none. */
  readonly lost: VersionVector | null;
}

export const EMPTY_COPY: Copy = { records: RecordSet.EMPTY, vector: {}, lost: null };
