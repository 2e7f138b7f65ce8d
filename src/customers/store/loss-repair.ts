/**
 * Decides when Weir stops reporting that Redis has lost customer limits. Weir cannot tell which domains the lost writes
 * belonged to, so it treats every record from before the loss as possibly outdated until the record is written again.
 */

import { pace } from '../../runtime/pacer.ts';
import {
  findLatestVersion,
  parseVersion,
  type VersionVector,
} from '../replication/version-vector.ts';
import type { ImportOptions } from './customer-store.ts';
import { listRecords, type StoredRecord } from './record-bucket.ts';
import type { RecordSet } from './record-set.ts';

export function predatesLoss({ writeId }: StoredRecord, lost: VersionVector | null): boolean {
  return lost !== null && parseVersion(writeId) <= findLatestVersion(lost);
}

/**
 * Returns the lost writes that must still be reported after an import, or null. Only an import with `--replace`
 * confirms that no record is missing, and only if the caller has access to all domains.
 */
export async function findRemainingLoss(
  lost: VersionVector | null,
  imported: RecordSet,
  { isReplace, isRestricted = false }: ImportOptions,
): Promise<VersionVector | null> {
  if (lost === null || !isReplace || isRestricted) return lost;
  for (const bucket of imported.buckets) {
    if (bucket.count === 0) continue;
    if (listRecords(bucket).some((record) => predatesLoss(record, lost))) return lost;
    await pace();
  }
  return null;
}
