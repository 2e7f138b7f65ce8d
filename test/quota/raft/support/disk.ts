/** A voter's persistent state, which is all that survives a crash. */
import type { Persist } from '../../../../src/quota/raft/effect.ts';
import type { LogIndex, NodeId, RaftEntry, Term } from '../../../../src/quota/raft/log-entry.ts';
import type { RestoredState } from '../../../../src/quota/raft/restored-state.ts';
import type { Snapshot } from '../../../../src/quota/raft/snapshot.ts';

export class TestDisk implements RestoredState {
  term: Term = 0;
  vote: NodeId | null = null;
  snapshot: Snapshot | null = null;
  entries: RaftEntry[] = [];

  write({ term, vote, snapshot, truncateFrom, entries }: Persist): void {
    this.term = term;
    this.vote = vote;
    if (snapshot !== null) this.snapshot = snapshot;
    if (truncateFrom !== null)
      this.entries = this.entries.filter((entry) => entry.index < truncateFrom);
    this.entries.push(...entries);
  }

  /**
   * Simulates a persist that is interrupted after writing its snapshot. Like the real storage (directory-scan.ts), the
   * disk then reports at least the snapshot's term.
   */
  writeSnapshotOnly({ snapshot }: Persist): void {
    if (snapshot === null) return;
    this.snapshot = snapshot;
    if (snapshot.meta.term <= this.term) return;
    this.term = snapshot.meta.term;
    this.vote = null;
  }

  compact(through: LogIndex): void {
    this.entries = this.entries.filter(({ index }) => index > through);
  }

  get lastIndex(): LogIndex {
    return Math.max(this.entries.at(-1)?.index ?? 0, this.snapshot?.meta.index ?? 0);
  }

  /** Also true if the snapshot covers the entry. */
  hasEntry({ index, term }: { index: LogIndex; term: Term }): boolean {
    if (index <= (this.snapshot?.meta.index ?? 0)) return true;
    return this.entries.some((entry) => entry.index === index && entry.term === term);
  }
}
