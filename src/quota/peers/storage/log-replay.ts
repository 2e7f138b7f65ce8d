/** Rebuilds the Raft state from log records, checking that each is consistent with the previous ones. */
import {
  LOG_START,
  type LogIndex,
  type NodeId,
  type Position,
  type RaftEntry,
  type Term,
} from '../../raft/log-entry.ts';
import type { LogRecord } from './log-record.ts';

export class LogReplay {
  term: Term = 0;
  vote: NodeId | null = null;
  /** The snapshot position in the latest record. */
  snapshot: Position = LOG_START;
  /** Contiguous entries, from the oldest record still on disk onward. */
  readonly entries: RaftEntry[] = [];

  /** Applies the record and returns null, or returns a description of the inconsistency. */
  apply(record: LogRecord): string | null {
    const { term, vote, snapshot, truncateFrom, entries } = record;
    if (term < this.term) return `the term decreases from ${this.term} to ${term}`;
    if (truncateFrom !== null) this.#truncate(truncateFrom);
    const last = this.entries.at(-1)?.index ?? 0;
    const placement = findPlacement(record, last);
    if (placement === 'invalid') return `entry ${entries[0]?.index} does not follow ${last}`;
    if (placement === 'replace') this.entries.length = 0;
    this.term = term;
    this.vote = vote;
    this.snapshot = snapshot;
    for (const entry of entries) this.entries.push(entry);
    return null;
  }

  #truncate(from: LogIndex): void {
    const [first] = this.entries;
    if (first !== undefined) {
      this.entries.length = Math.min(this.entries.length, Math.max(from - first.index, 0));
    }
  }
}

/**
 * Decides how a record's entries join the log. `lastIndex` is the log's last index after truncation, or 0 if it is
 * empty. If the entries leave a gap after `lastIndex`, they replace the log. The record's snapshot must cover that gap.
 */
export function findPlacement(
  { entries: [first], snapshot }: LogRecord,
  lastIndex: LogIndex,
): 'append' | 'replace' | 'invalid' {
  if (first === undefined || lastIndex === 0 || first.index === lastIndex + 1) return 'append';
  const isGapCovered = first.index > lastIndex && first.index <= snapshot.index + 1;
  return isGapCovered ? 'replace' : 'invalid';
}
