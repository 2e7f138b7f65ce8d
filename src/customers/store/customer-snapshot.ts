/**
 * Saves the customer records to a file in SNAPSHOT_DIR and loads them at startup. The file has one entry per bucket of
 * records.
 */

import {
  type Snapshot,
  SnapshotKeeper,
  type SnapshotOptions,
} from '../replication/snapshot-keeper.ts';
import { includesAll } from '../replication/version-vector.ts';
import type { Copy } from './copy.ts';
import type { Intent } from './intent-log.ts';
import { type Bucket, createBucket } from './record-bucket.ts';
import { RecordSet } from './record-set.ts';
import type { Replicator } from './replicator.ts';

interface Header extends Pick<Copy, 'vector' | 'lost'> {
  /** Absent in a snapshot of 0.4.0. */
  readonly intents?: readonly Intent[];
  readonly count: number;
}

export class CustomerSnapshot {
  readonly #keeper: SnapshotKeeper<Header>;
  readonly #replicator: Replicator;

  constructor(replicator: Replicator, options: SnapshotOptions) {
    this.#keeper = new SnapshotKeeper('customers', options);
    this.#replicator = replicator;
  }

  load(): Promise<void> {
    const buckets: Bucket[] = [];
    return this.#keeper.load(
      (packed) => buckets.push(createBucket(packed)),
      ({ vector, lost, intents = [] }) =>
        this.#replicator.seed({ records: RecordSet.fromBuckets(buckets), vector, lost }, intents),
    );
  }

  offer(): void {
    const snapshot = this.#capture();
    if (snapshot !== null) this.#keeper.offer(snapshot);
  }

  async flush(): Promise<void> {
    const snapshot = this.#capture();
    if (snapshot !== null) await this.#keeper.flush(snapshot);
  }

  /** Returns null if this process has not seen a write yet. */
  #capture(): Snapshot<Header> | null {
    const { copy, intents } = this.#replicator;
    const { records, vector, lost } = copy;
    if (Object.keys(vector).length === 0) return null;
    return {
      state: copy,
      header: { count: records.count, vector, lost, intents },
      texts: listPacked(records),
      isIncludedIn: (stored) => includesAll(stored.vector, vector),
    };
  }
}

function* listPacked({ buckets }: RecordSet): Generator<string> {
  for (const { packed, count } of buckets) if (count > 0) yield packed.slice();
}
