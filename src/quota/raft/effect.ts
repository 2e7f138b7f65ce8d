/**
 * An action that a Raft node returns from `step`, for the caller to execute in order. Later effects need not wait for a
 * persist (a disk write), because the node holds back every effect that depends on the write.
 */
import type { MonotonicMs } from '../../core/time.ts';
import type { LogIndex, NodeId, RaftEntry, Term } from './log-entry.ts';
import type { Message } from './message.ts';
import type { Snapshot } from './snapshot.ts';

export type Effect =
  | Persist
  | Send
  /** Committed entries, including no-ops. Each index is applied once, in order. */
  | { readonly kind: 'apply'; readonly entries: readonly RaftEntry[] }
  /** Replaces the state machine's state. The snapshot is already durable. */
  | { readonly kind: 'install-snapshot'; readonly snapshot: Snapshot }
  /** Requests a `snapshot-created` input for `index`, the last applied entry. */
  | { readonly kind: 'take-snapshot'; readonly index: LogIndex }
  /** Storage may discard entries up to `through`, which a durable snapshot covers. */
  | { readonly kind: 'compact'; readonly through: LogIndex }
  /** Schedules a tick, replacing the previous timer. */
  | { readonly kind: 'set-timer'; readonly at: MonotonicMs }
  | Accepted
  | Rejected
  | Dropped
  | RoleChanged;

/**
 * The caller writes, fsyncs and then reports `persisted`. At most one persist is in flight (group commit). The snapshot
 * is written first, then the term, vote, truncation and entries atomically. After a failed fsync, the caller must stop
 * using the node, because the disk state is unknown.
 */
export interface Persist {
  readonly kind: 'persist';
  readonly sequence: number;
  readonly term: Term;
  readonly vote: NodeId | null;
  readonly snapshot: Snapshot | null;
  /** Entries from this index on are deleted. Null deletes nothing. */
  readonly truncateFrom: LogIndex | null;
  readonly entries: readonly RaftEntry[];
}

/** The message may be lost, duplicated, delayed or reordered. */
export interface Send {
  readonly kind: 'send';
  readonly to: NodeId;
  readonly message: Message;
}

/**
 * The proposal is in the leader's log, starting at `index`. If the entry that is applied at `index` has this `term`,
 * the proposal is committed. Otherwise, it was overwritten.
 */
export interface Accepted {
  readonly kind: 'accepted';
  readonly id: number;
  readonly index: LogIndex;
  readonly term: Term;
}

/** The node rejected a proposal, snapshot or leadership transfer, or a transfer timed out. */
export interface Rejected {
  readonly kind: 'refused';
  readonly request: 'propose' | 'transfer' | 'snapshot-created';
  /** The request ID, or the index for a snapshot. */
  readonly id: number;
  readonly reason: RaftRejectionReason;
  /** The current leader, if known. */
  readonly leader: NodeId | null;
}

export type RaftRejectionReason =
  | 'not-leader'
  /** A leadership transfer is in progress. */
  | 'transferring'
  | 'transfer-timed-out'
  | 'no-such-peer'
  | 'empty'
  | 'too-large'
  /** Backpressure: too many entries are uncommitted. */
  | 'uncommitted-full'
  /** Backpressure: the log needs a snapshot to free space. */
  | 'log-full'
  /** The snapshot's index is not applied yet, or a later snapshot covers it. */
  | 'out-of-range';

/** An incoming message was discarded. The caller should log and count it. */
export interface Dropped {
  readonly kind: 'dropped';
  readonly from: NodeId;
  readonly reason: MessageDropReason;
}

export type MessageDropReason =
  | 'other-version'
  | 'other-cluster'
  | 'not-for-us'
  | 'unknown-sender'
  | 'old-incarnation'
  | 'malformed'
  /** Two leaders share a term, so a voter must have lost its recorded vote. */
  | 'second-leader'
  /** The leader lacks a committed entry, so a voter must have lost its log. */
  | 'conflicts-with-committed'
  /** A follower lacks entries that it acknowledged, so it runs on a backup or a previous directory. */
  | 'outdated-disk'
  | 'snapshot-too-large'
  | 'snapshot-corrupt';

/** The node's role, term or leader changed. */
export interface RoleChanged {
  readonly kind: 'role-changed';
  readonly role: 'follower' | 'pre-candidate' | 'candidate' | 'leader';
  readonly term: Term;
  readonly leader: NodeId | null;
}
