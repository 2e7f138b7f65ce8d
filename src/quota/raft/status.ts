/** A read-only view of a node for leases, metrics and the admin API. */
import type { MonotonicMs } from '../../core/time.ts';
import type { RoleChanged } from './effect.ts';
import type { ProgressState } from './follower-progress.ts';
import type { LogIndex, NodeId, Term } from './log-entry.ts';
import type { RaftNode } from './raft-node.ts';
import type { Leader } from './role.ts';

export interface RaftStatus {
  readonly id: NodeId;
  readonly role: RoleChanged['role'];
  readonly term: Term;
  readonly leader: NodeId | null;
  readonly commit: LogIndex;
  readonly applied: LogIndex;
  readonly last: LogIndex;
  /** The index of the latest durable snapshot, or 0. */
  readonly snapshotIndex: LogIndex;
  /** The size of the in-memory log, which determines when to take a snapshot. */
  readonly logEntries: number;
  readonly logBytes: number;
  /** Null unless the node is the leader. */
  readonly leading: LeaderStatus | null;
}

export interface LeaderStatus {
  readonly electedAt: MonotonicMs;
  /**
   * When this leader sent the latest heartbeat that a quorum acknowledged, or null. No newer leader existed at that
   * time. Leases must be measured from this time, never from now.
   */
  readonly confirmedAt: MonotonicMs | null;
  /** True once this term's first entry is applied. The state machine then has all that earlier leaders committed. */
  readonly isReady: boolean;
  readonly uncommittedBytes: number;
  readonly followers: readonly FollowerStatus[];
}

export interface FollowerStatus {
  readonly id: NodeId;
  readonly state: ProgressState['kind'];
  readonly match: LogIndex;
  readonly next: LogIndex;
}

export function getRaftStatus(node: RaftNode): RaftStatus {
  return {
    id: node.id,
    role: node.role.kind,
    term: node.term,
    leader: node.leader,
    commit: node.commit,
    applied: node.applied,
    last: node.log.last.index,
    snapshotIndex: node.snapshot?.meta.index ?? 0,
    logEntries: node.log.length,
    logBytes: node.log.bytes,
    leading: node.role.kind === 'leader' ? getLeaderStatus(node, node.role) : null,
  };
}

function getLeaderStatus({ applied }: RaftNode, leader: Leader): LeaderStatus {
  return {
    electedAt: leader.electedAt,
    confirmedAt: leader.rounds.confirmedAt,
    isReady: applied >= leader.firstIndex,
    uncommittedBytes: leader.uncommittedBytes,
    followers: [...leader.followers.values()].map(({ peer, state, match, next }) => ({
      id: peer,
      state: state.kind,
      match,
      next,
    })),
  };
}
