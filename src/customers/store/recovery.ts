/** What a replica has repaired after Redis lost customer records, for the history and `weir status`. */

import type { WallMs } from '../../core/time.ts';
import {
  compareBlocks,
  describeCustomerRecord,
  parseCustomerRecord,
} from '../records/customer-record.ts';
import { buildRecoveryNote } from '../replication/replication-health.ts';
import type { HistoryNote } from './customer-store.ts';
import type { Conflict } from './merge-copies.ts';
import { parseRecordName } from './record-bucket.ts';
import type { RecordSet } from './record-set.ts';

/** A recovery adds one history entry for each of this many conflicts. */
export const CONFLICTS_LISTED_MAX = 100;
const TEXT_LENGTH_MAX = 1000;

export interface Recovery {
  /** By the Redis clock. */
  readonly atMs: WallMs;
  /** The number of records that were written back to Redis or removed from it. */
  readonly restored: number;
  readonly conflicts: number;
}

/** The numbers of a copy's records that a merge has removed, and that it has given other values. */
export interface Discarded {
  dropped: number;
  replaced: number;
}

export async function countDiscarded(own: RecordSet, merged: RecordSet): Promise<Discarded> {
  const discarded: Discarded = { dropped: 0, replaced: 0 };
  // A start without a snapshot must not pay for a pass over all records.
  if (own.count === 0) return discarded;
  for await (const pairs of own.listDifferences(merged)) {
    for (const [before, after] of pairs) {
      if (after === undefined) discarded.dropped += 1;
      else if (before !== undefined && before.text !== after.text) discarded.replaced += 1;
    }
  }
  return discarded;
}

export function describeRecovery({ restored, conflicts }: Recovery): string {
  const text = `Redis had lost changes to customer records, and a replica had them (records restored: ${restored})`;
  return conflicts === 0
    ? text
    : `${text}. Of conflicting changes, the newest were kept (records affected: ${conflicts})`;
}

export function buildRecoveryNotes(
  recovery: Recovery,
  conflicts: readonly Conflict[],
): HistoryNote[] {
  const notes = conflicts.map(({ name, stored, own, merged }) => {
    const text = JSON.stringify({
      action: 'customer-merged',
      by: 'weir',
      reason: `Redis lost data, and a replica had: ${describe(own) || 'no record'}`,
      before: describe(stored),
      after: describe(merged),
      ...compareBlocks(stored, merged),
    });
    return { ...parseRecordName(name), text };
  });
  return [...notes, buildRecoveryNote(describeRecovery(recovery))];
}

function describe(text: string): string {
  const record = parseCustomerRecord(text);
  return (record === null ? text : describeCustomerRecord(record)).slice(0, TEXT_LENGTH_MAX);
}
