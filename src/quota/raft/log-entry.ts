/** Types for the replicated log. Section numbers in this folder refer to Diego Ongaro's Raft thesis. */

/** Unique within the cluster. Only one process at a time may use an ID. */
export type NodeId = string;

/** An epoch with at most one leader. A safe integer, 0 before the first election. */
export type Term = number;

/** Entries are numbered from 1. Index 0 precedes the first entry. */
export type LogIndex = number;

/** If two logs have the same term at an index, they are identical up to that index (Log Matching, 3.5). */
export interface Position {
  readonly index: LogIndex;
  readonly term: Term;
}

/** A state machine command. Immutable, because logs, messages and effects share it. */
export interface RaftEntry extends Position {
  /** Opaque to Raft. Null marks the no-op that starts each leader's term (6.4). */
  readonly payload: Uint8Array | null;
}

export const LOG_START: Position = { index: 0, term: 0 };

/** Accounts for the index, term and framing, on disk and in memory. */
const ENTRY_OVERHEAD_BYTES = 32;

/** Returns the size that counts toward byte limits. */
export function computeEntryBytes(entry: RaftEntry): number {
  return ENTRY_OVERHEAD_BYTES + (entry.payload?.length ?? 0);
}
