import { countRecord, type KeyCounts } from './customer-limits.ts';
import { type Bucket, parseRecordName, type StoredRecord } from './record-bucket.ts';
import type { RecordSet } from './record-set.ts';

export interface ActivationTarget {
  readonly overrides: {
    switchCustomerLimits(buckets: readonly Bucket[], changes: ReadonlyMap<string, KeyCounts>): void;
  };
}

/**
 * Switches the request path from one set of customer records to the next in a single step, so that no request sees a
 * mixture.
 */
export async function activateRecords(
  { overrides }: ActivationTarget,
  previous: RecordSet,
  next: RecordSet,
): Promise<void> {
  const changes = new Map<string, KeyCounts>();
  const count = (record: StoredRecord | undefined, step: 1 | -1): void => {
    if (record === undefined) return;
    const { domain, descriptor } = parseRecordName(record.name);
    const counts = changes.getOrInsertComputed(domain, () => new Map());
    countRecord(counts, descriptor, record.text, step);
  };
  for await (const pairs of previous.listDifferences(next)) {
    for (const [before, after] of pairs) {
      if (before?.text === after?.text) continue;
      count(before, -1);
      count(after, 1);
    }
  }
  overrides.switchCustomerLimits(next.buckets, changes);
}
