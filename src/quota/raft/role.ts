/**
 * A node's role and the state specific to it (Raft thesis, 3.4 and 9.6).
 *
 *   follower ──timeout──▶ pre-candidate ──quorum of pre-votes──▶ candidate ──quorum of votes──▶ leader
 *      ▲                        │                                   │                            │
 *      └── message from a leader, higher term, or (leader) no quorum for an election timeout ────┘
 */
import type { MonotonicMs } from '../../core/time.ts';
import type { FollowerProgress } from './follower-progress.ts';
import type { HeartbeatRounds } from './heartbeat-rounds.ts';
import type { LogIndex, NodeId } from './log-entry.ts';
import type { SnapshotMeta } from './snapshot.ts';

export type Role = Follower | PreCandidate | Candidate | Leader;

export interface Follower {
  readonly kind: 'follower';
  /** Null until this term's leader sends a message. */
  readonly leader: NodeId | null;
  /** When the leader's last message arrived. Null if `leader` is null. */
  readonly lastContactAt: MonotonicMs | null;
  incoming: IncomingSnapshot | null;
}

/** A partially received snapshot. */
export interface IncomingSnapshot {
  readonly meta: SnapshotMeta;
  /** Allocated at full size, up to `snapshotBytesMax`. */
  readonly bytes: Uint8Array;
  received: number;
}

export interface PreCandidate {
  readonly kind: 'pre-candidate';
  /** Peers that granted a pre-vote. Duplicate replies count once. */
  readonly granted: Set<NodeId>;
}

export interface Candidate {
  readonly kind: 'candidate';
  readonly granted: Set<NodeId>;
  /**
   * The sequence number of the disk write that stores the candidate's own vote. The vote counts only once that write is
   * durable.
   */
  readonly voteSequence: number;
}

export interface Leader {
  readonly kind: 'leader';
  readonly electedAt: MonotonicMs;
  /** The index of the no-op that started this term. */
  readonly firstIndex: LogIndex;
  readonly followers: ReadonlyMap<NodeId, FollowerProgress>;
  readonly rounds: HeartbeatRounds;
  nextHeartbeatAt: MonotonicMs;
  uncommittedBytes: number;
  transfer: LeadershipTransfer | null;
}

export interface LeadershipTransfer {
  readonly id: number;
  readonly to: NodeId;
  readonly deadline: MonotonicMs;
}
