/**
 * The in-memory log: contiguous entries after a base position. A snapshot covers everything up to the base (Raft
 * thesis, 5.1). This class does not enforce the replication rules.
 */
import {
  computeEntryBytes,
  type LogIndex,
  type Position,
  type RaftEntry,
  type Term,
} from './log-entry.ts';
import type { ConflictHint } from './message.ts';

export class RaftLog {
  #base: Position;
  #entries: RaftEntry[] = [];
  #bytes = 0;

  constructor(base: Position) {
    this.#base = { index: base.index, term: base.term };
  }

  get base(): Position {
    return this.#base;
  }

  get last(): Position {
    return this.#entries.at(-1) ?? this.#base;
  }

  get length(): number {
    return this.#entries.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns null at or before the base, and past the end. */
  at(index: LogIndex): RaftEntry | null {
    return this.#entries[index - this.#base.index - 1] ?? null;
  }

  /** Like `at`, but also accepts the base index. */
  positionAt(index: LogIndex): Position | null {
    return index === this.#base.index ? this.#base : this.at(index);
  }

  /**
   * Returns the entries from `from` to `to` inclusive, limited to `bytesMax`. The first entry is returned even if it is
   * larger.
   */
  slice(from: LogIndex, to: LogIndex, bytesMax = Infinity): RaftEntry[] {
    const start = Math.max(from - this.#base.index - 1, 0);
    const entries = this.#entries.slice(start, Math.max(to - this.#base.index, start));
    let bytes = 0;
    const overflowIndex = entries.findIndex(
      (entry) => (bytes += computeEntryBytes(entry)) > bytesMax,
    );
    return overflowIndex < 0 ? entries : entries.slice(0, Math.max(overflowIndex, 1));
  }

  /** Throws a RangeError if the entries would leave a gap. */
  append(entries: readonly RaftEntry[]): void {
    for (const entry of entries) {
      if (entry.index !== this.last.index + 1) {
        throw new RangeError(`entry ${entry.index} does not follow ${this.last.index}`);
      }
      this.#entries.push(entry);
      this.#bytes += computeEntryBytes(entry);
    }
  }

  /** Deletes entries from `index` on. */
  truncateFrom(index: LogIndex): void {
    this.#setEntries(this.#entries.slice(0, Math.max(index - this.#base.index - 1, 0)));
  }

  /** Discards entries up to `index`, which becomes the base. Does nothing if `index` is not in the log. */
  compactThrough(index: LogIndex): void {
    const entry = this.at(index);
    if (entry === null) return;
    this.#setEntries(this.#entries.slice(index - this.#base.index));
    this.#base = { index: entry.index, term: entry.term };
  }

  /** Discards all entries, because a snapshot replaces the log. */
  resetTo({ index, term }: Position): void {
    this.#base = { index, term };
    this.#setEntries([]);
  }

  /** Tells the leader where to retry after this follower rejected an append at `prevIndex`. */
  buildConflictHint(prevIndex: LogIndex): ConflictHint {
    const term = this.positionAt(prevIndex)?.term ?? null;
    if (term === null) return { index: this.last.index + 1, term };
    let index = prevIndex;
    while (this.at(index - 1)?.term === term) index--;
    return { index, term };
  }

  /** Returns where the leader retries: after its last entry of `hint.term`, or at `hint.index` if it has none. */
  findNextIndex(hint: ConflictHint): LogIndex {
    if (hint.term === null) return hint.index;
    const last = this.#findLastIndex(hint.term);
    return last === null ? hint.index : last + 1;
  }

  #findLastIndex(term: Term): LogIndex | null {
    return this.#entries.findLast((entry) => entry.term === term)?.index ?? null;
  }

  #setEntries(entries: RaftEntry[]): void {
    this.#entries = entries;
    this.#bytes = entries.reduce((sum, entry) => sum + computeEntryBytes(entry), 0);
  }
}
