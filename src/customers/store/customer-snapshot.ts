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

/** The subdirectory of SNAPSHOT_DIR for the latest copy that was too old to merge. It can serve as a SNAPSHOT_DIR itself. */
const DISCARDED_DIRECTORY = 'discarded';

export class CustomerSnapshot {
  readonly #options: SnapshotOptions;
  readonly #keeper: SnapshotKeeper<Header>;
  readonly #replicator: Replicator;
  /** Whether a valid file was loaded, even one without records. */
  isLoaded = false;

  constructor(replicator: Replicator, options: SnapshotOptions) {
    this.#options = options;
    this.#keeper = new SnapshotKeeper('customers', options);
    this.#replicator = replicator;
  }

  load(): Promise<void> {
    const buckets: Bucket[] = [];
    return this.#keeper.load(
      (packed) => buckets.push(createBucket(packed)),
      async ({ vector, lost, intents = [] }) => {
        const records = RecordSet.fromBuckets(buckets);
        await this.#replicator.seed({ records, vector, lost }, intents);
        this.isLoaded = true;
      },
      ({ vector }) => JSON.stringify(vector) === '{}',
    );
  }

  offer(hasSynced: boolean): void {
    const snapshot = this.#capture(hasSynced);
    if (snapshot !== null) this.#keeper.offer(snapshot);
  }

  async flush(hasSynced: boolean): Promise<void> {
    const snapshot = this.#capture(hasSynced);
    if (snapshot !== null) await this.#keeper.flush(snapshot);
  }

  /**
   * Saves a copy that a merge has discarded, and returns its directory. Renaming the file would not do, because a replica
   * that shares SNAPSHOT_DIR may have replaced it. Never rejects.
   */
  async setAside(copy: Copy): Promise<string> {
    const directory = `${this.#options.directory}/${DISCARDED_DIRECTORY}`;
    const keeper = new SnapshotKeeper<Header>('customers', { ...this.#options, directory });
    await keeper.flush(toSnapshot(copy, []));
    return directory;
  }

  /**
   * Until this process has seen a write, the file only tells a restarted process that Redis had no records. That is not
   * worth replacing an unreadable file, which may belong to the deployment's real CACHE_KEY_PREFIX.
   */
  #capture(hasSynced: boolean): Snapshot<Header> | null {
    const { copy, intents } = this.#replicator;
    const isUnwritten = Object.keys(copy.vector).length === 0;
    if (isUnwritten && (!hasSynced || this.#keeper.hasLoadFailed)) return null;
    return toSnapshot(copy, intents);
  }
}

function toSnapshot(copy: Copy, intents: readonly Intent[]): Snapshot<Header> {
  const { records, vector, lost } = copy;
  return {
    state: copy,
    header: { count: records.count, vector, lost, intents },
    texts: listPacked(records),
    isIncludedIn: (stored) => includesAll(stored.vector, vector),
  };
}

function* listPacked({ buckets }: RecordSet): Generator<string> {
  for (const { packed, count } of buckets) if (count > 0) yield packed.slice();
}
