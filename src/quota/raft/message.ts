/**
 * Messages between voters: a common envelope and a body. The envelope has the sender's current term, except that a
 * rejoining voter echoes the leader's. A pre-vote carries its proposed term in the body.
 */
import type { LogIndex, NodeId, Position, RaftEntry, Term } from './log-entry.ts';
import type { SnapshotMeta } from './snapshot.ts';

/** Increment this when the meaning of a message changes. Nodes drop messages of other versions. */
export const MESSAGE_VERSION = 1;

export interface Message {
  readonly version: number;
  readonly clusterId: string;
  readonly from: NodeId;
  readonly to: NodeId;
  /** Increases each time the sender restarts with the same disk. */
  readonly incarnation: number;
  /** The sender's term when it created the message. */
  readonly term: Term;
  readonly body: MessageBody;
}

export type MessageBody =
  | PreVote
  | PreVoteReply
  | Vote
  | VoteReply
  | Append
  | AppendReply
  | SnapshotChunk
  | SnapshotReply
  | TimeoutNow
  | Rejoin;

/** Asks whether the recipient would grant a vote. Changes no state (Raft thesis, 9.6). */
export interface PreVote {
  readonly kind: 'pre-vote';
  readonly campaignTerm: Term;
  readonly last: Position;
}

export interface PreVoteReply {
  readonly kind: 'pre-vote-reply';
  /** Echoed from the request, so that stale replies are ignored. */
  readonly campaignTerm: Term;
  readonly isGranted: boolean;
}

/** RequestVote (3.4) for the envelope's term. */
export interface Vote {
  readonly kind: 'vote';
  readonly last: Position;
  /** True if the leader requested this election. Followers then vote although their leader is active (4.2.3). */
  readonly isTransfer: boolean;
}

export interface VoteReply {
  readonly kind: 'vote-reply';
  readonly isGranted: boolean;
}

/** AppendEntries (3.5). An append without entries is a heartbeat. */
export interface Append {
  readonly kind: 'append';
  /** The position immediately before `entries`. */
  readonly prev: Position;
  readonly entries: readonly RaftEntry[];
  /** The leader's commit index. */
  readonly commit: LogIndex;
  /** The number of the leader's latest heartbeat broadcast. The reply echoes it. */
  readonly round: number;
}

export type AppendReply = AppendMatch | AppendConflict;

/** The follower has the leader's entries up to `match` on disk. */
export interface AppendMatch {
  readonly kind: 'append-reply';
  readonly isMatch: true;
  readonly match: LogIndex;
  /** True if the follower's log is full. The leader retries at the next heartbeat. */
  readonly isFull: boolean;
  readonly round: number;
}

/** The follower's log lacks the position `Append.prev`. */
export interface AppendConflict {
  readonly kind: 'append-reply';
  readonly isMatch: false;
  readonly prevIndex: LogIndex;
  readonly conflict: ConflictHint;
  readonly round: number;
}

/** Lets the leader skip a whole term instead of backing up one entry per round trip (3.5). */
export interface ConflictHint {
  /** The follower's first index of `term`, or its first missing index if `term` is null. */
  readonly index: LogIndex;
  /** The follower's term at the rejected index, or null if it has no entry there. */
  readonly term: Term | null;
}

/** InstallSnapshot (5.1). Also counts as a heartbeat. */
export interface SnapshotChunk {
  readonly kind: 'snapshot-chunk';
  readonly snapshot: SnapshotMeta;
  readonly offset: number;
  readonly bytes: Uint8Array;
  readonly round: number;
}

/** Requests the chunk at offset `received`. The last chunk gets an `AppendReply` once the snapshot is durable. */
export interface SnapshotReply {
  readonly kind: 'snapshot-reply';
  readonly snapshot: SnapshotMeta;
  readonly received: number;
  readonly round: number;
}

/** Tells the target of a leadership transfer to start an election immediately (3.10). */
export interface TimeoutNow {
  readonly kind: 'timeout-now';
}

/** A voter that lost its disk asks the leader for a snapshot that ends in `rejoinTerm` or later. */
export interface Rejoin {
  readonly kind: 'rejoin';
  readonly rejoinTerm: Term;
}
