/** A model of a voter's acknowledged writes, which must survive a restart. */
import type { Persist } from '../../../src/quota/raft/effect.ts';
import type { LogIndex, NodeId, Position, Term } from '../../../src/quota/raft/log-entry.ts';
import type { RestoredState } from '../../../src/quota/raft/restored-state.ts';

const START: Position = { index: 0, term: 0 };

export class DurableShadow {
  term: Term = 0;
  vote: NodeId | null = null;
  snapshot: Position = START;
  /** Entry terms by log index. */
  readonly #terms = new Map<LogIndex, Term>();
  #last: LogIndex = 0;

  get last(): LogIndex {
    return Math.max(this.#last, this.snapshot.index);
  }

  /** True if the log has the entry or a snapshot covers it. */
  holds(index: LogIndex, term: Term): boolean {
    return index <= this.snapshot.index || this.#terms.get(index) === term;
  }

  write({ term, vote, snapshot, truncateFrom, entries }: Persist): void {
    this.term = term;
    this.vote = vote;
    if (snapshot !== null) this.#takeSnapshot(snapshot.meta);
    if (truncateFrom !== null) {
      for (let index = this.#last; index >= truncateFrom; index -= 1) this.#terms.delete(index);
      this.#last = Math.min(this.#last, truncateFrom - 1);
    }
    for (const entry of entries) {
      this.#terms.set(entry.index, entry.term);
      this.#last = entry.index;
    }
  }

  /** Returns the valid states after an interrupted `persist`: nothing written, only the snapshot, or everything. */
  afterCrash(persist: Persist | null): DurableShadow[] {
    if (persist === null) return [this];
    const snapshotOnly = this.#copy();
    if (persist.snapshot !== null) snapshotOnly.#takeSnapshot(persist.snapshot.meta);
    const complete = this.#copy();
    complete.write(persist);
    return [this, snapshotOnly, complete];
  }

  /**
   * Describes how `restored` differs, or returns null. If a bit was flipped, the previous snapshot may stand in for the
   * latest, provided that the log has every entry between the two.
   */
  findDifference(restored: RestoredState, isCorrupted = false): string | null {
    if (restored.term !== this.term) return `term ${restored.term} instead of ${this.term}`;
    if (restored.vote !== this.vote) return `vote ${restored.vote} instead of ${this.vote}`;
    const base = restored.snapshot?.meta ?? START;
    const replayed = isCorrupted ? Math.max(0, this.snapshot.index - base.index) : 0;
    const { index, term } = restored.entries[replayed - 1] ?? base;
    if (index !== this.snapshot.index || term !== this.snapshot.term) {
      return `snapshot ${index} instead of ${this.snapshot.index}`;
    }
    const atBase = this.#terms.get(index);
    const hasConflict = atBase !== undefined && atBase !== term;
    const last = hasConflict ? index : this.last;
    const found = restored.entries.at(-1)?.index ?? index;
    if (found !== last) return `log up to ${found} instead of ${last}`;
    const wrong = restored.entries
      .slice(replayed)
      .find((entry) => this.#terms.get(entry.index) !== entry.term);
    return wrong === undefined ? null : `entry ${wrong.index} of term ${wrong.term}`;
  }

  static from({ term, vote, snapshot, entries }: RestoredState): DurableShadow {
    const shadow = new DurableShadow();
    shadow.term = term;
    shadow.vote = vote;
    shadow.snapshot = snapshot?.meta ?? START;
    for (const entry of entries) shadow.#terms.set(entry.index, entry.term);
    shadow.#last = entries.at(-1)?.index ?? 0;
    return shadow;
  }

  /** Drops the entries that the snapshot covers. A snapshot from a later term also starts that term. */
  #takeSnapshot({ index, term }: Position): void {
    for (let i = this.snapshot.index + 1; i < index; i += 1) this.#terms.delete(i);
    this.snapshot = { index, term };
    if (term <= this.term) return;
    this.term = term;
    this.vote = null;
  }

  #copy(): DurableShadow {
    const copy = new DurableShadow();
    Object.assign(copy, { term: this.term, vote: this.vote, snapshot: this.snapshot });
    for (const [index, term] of this.#terms) copy.#terms.set(index, term);
    copy.#last = this.#last;
    return copy;
  }
}
