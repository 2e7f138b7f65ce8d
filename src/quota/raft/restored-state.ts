/** Validates the state read from disk, so that a node never starts from inconsistent data. */
import type { NodeId, Position, RaftEntry, Term } from './log-entry.ts';
import { isNonNegativeInteger, type RaftOptions } from './options.ts';
import { isIntact, type Snapshot } from './snapshot.ts';

/** The persisted state at startup. Only a new voter may use `EMPTY_DISK`. */
export interface RestoredState {
  readonly term: Term;
  readonly vote: NodeId | null;
  readonly snapshot: Snapshot | null;
  /** May include entries that the snapshot covers. The later entries have no gaps. */
  readonly entries: readonly RaftEntry[];
}

export const EMPTY_DISK: RestoredState = { term: 0, vote: null, snapshot: null, entries: [] };

/** Throws a RangeError that describes the first inconsistency. */
export function assertRestorable({ voters }: RaftOptions, restored: RestoredState): void {
  const { term, vote, snapshot, entries } = restored;
  if (!isNonNegativeInteger(term))
    throw new RangeError(`invalid stored term ${term}: expected a nonnegative integer`);
  if (vote !== null && !voters.includes(vote)) {
    throw new RangeError(`the stored vote is for ${vote}, which is not one of the voters`);
  }
  if (snapshot !== null && !isIntact(snapshot)) {
    throw new RangeError(`the stored snapshot at index ${snapshot.meta.index} fails its checksum`);
  }
  const remaining = selectEntriesAfter(snapshot?.meta ?? { index: 0, term: 0 }, entries);
  let last: Position = snapshot?.meta ?? { index: 0, term: 0 };
  for (const entry of remaining) {
    if (entry.index !== last.index + 1) {
      throw new RangeError(`the stored log has a gap: entry ${entry.index} follows ${last.index}`);
    }
    if (entry.term < last.term) {
      throw new RangeError(
        `the stored log's term decreases to ${entry.term} at index ${entry.index}`,
      );
    }
    last = entry;
  }
  if (last.term > term) {
    throw new RangeError(
      `the stored log ends in term ${last.term}, but the stored term is ${term}`,
    );
  }
}

/**
 * Returns the entries after a snapshot that ends at `base`. Returns none if the entry at `base.index` has a different
 * term than the snapshot. This happens if a node crashed after installing a snapshot but before truncating its log.
 */
export function selectEntriesAfter(base: Position, entries: readonly RaftEntry[]): RaftEntry[] {
  const baseEntry = entries.find(({ index }) => index === base.index);
  if (baseEntry !== undefined && baseEntry.term !== base.term) return [];
  return entries.filter(({ index }) => index > base.index);
}
