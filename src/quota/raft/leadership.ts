/**
 * A leader starts its term with a no-op, accepts proposals and sends heartbeats. It steps down if it loses its quorum
 * (CheckQuorum, Raft thesis, 6.2) or its disk stalls.
 */
import type { MonotonicMs } from '../../core/time.ts';
import type { RaftRejectionReason } from './effect.ts';
import { FollowerProgress } from './follower-progress.ts';
import { becomeFollower, rejectRequest } from './following.ts';
import { HeartbeatRounds } from './heartbeat-rounds.ts';
import type { Propose } from './input.ts';
import { computeEntryBytes, type RaftEntry } from './log-entry.ts';
import type { RaftNode } from './raft-node.ts';
import { replicate, sendHeartbeat } from './replication.ts';
import type { Leader } from './role.ts';

/** Several heartbeats can be lost before a follower starts an election. */
const HEARTBEATS_PER_TIMEOUT = 10;

/**
 * Appends a no-op, which is exempt from size limits. A leader can commit entries from earlier terms only by committing
 * one from its own term (3.6.2, 6.4).
 */
export function becomeLeader(node: RaftNode): void {
  const { log } = node;
  const index = log.last.index + 1;
  const leader: Leader = {
    kind: 'leader',
    electedAt: node.now,
    firstIndex: index,
    followers: new Map(node.peers.map((peer) => [peer, new FollowerProgress(peer, index)])),
    rounds: new HeartbeatRounds(node.quorum),
    nextHeartbeatAt: node.now,
    uncommittedBytes: 0,
    transfer: null,
  };
  node.role = leader;
  log.append([{ index, term: node.term, payload: null }]);
  node.durability.recordAppend(index);
  const uncommitted = log.slice(node.commit + 1, index);
  leader.uncommittedBytes = uncommitted.reduce((sum, entry) => sum + computeEntryBytes(entry), 0);
  broadcastHeartbeat(node, leader);
}

/** Starts a heartbeat round (one heartbeat to every follower), which also sends each follower its missing entries. */
function broadcastHeartbeat(node: RaftNode, leader: Leader): void {
  leader.rounds.start(node.now);
  leader.nextHeartbeatAt = node.now + node.options.electionTimeoutMs / HEARTBEATS_PER_TIMEOUT;
  for (const progress of leader.followers.values()) sendHeartbeat(node, leader, progress);
}

export function tickLeader(node: RaftNode, leader: Leader): void {
  if (node.now >= computeStepDownTime(node, leader)) {
    becomeFollower(node, node.term);
    return;
  }
  if (leader.transfer !== null && node.now >= leader.transfer.deadline) {
    const { id } = leader.transfer;
    leader.transfer = null;
    rejectRequest(node, 'transfer', id, 'transfer-timed-out');
  }
  if (node.now >= leader.nextHeartbeatAt) broadcastHeartbeat(node, leader);
}

/** Returns when the leader needs its next tick. */
export function computeLeaderDeadline(node: RaftNode, leader: Leader): MonotonicMs {
  const transferDeadline = leader.transfer?.deadline ?? Infinity;
  return Math.min(leader.nextHeartbeatAt, transferDeadline, computeStepDownTime(node, leader));
}

/**
 * A follower ignores vote requests for one election timeout after a heartbeat (4.2.3). So once a quorum acknowledges a
 * heartbeat round, no other leader can be elected within a timeout of its start. The leader steps down when that time
 * is up. It also steps down if a disk write takes a whole timeout, because it applies only durable entries.
 */
function computeStepDownTime(node: RaftNode, leader: Leader): MonotonicMs {
  if (node.peers.length === 0) return Infinity;
  const quorumContactAt = Math.max(leader.electedAt, leader.rounds.confirmedAt ?? leader.electedAt);
  const persistStartedAt = node.durability.persistStartedAt ?? Infinity;
  return Math.min(quorumContactAt, persistStartedAt) + node.options.electionTimeoutMs;
}

/** Appends the proposed commands or rejects them (3.5; size limits: 10.2). */
export function handlePropose(node: RaftNode, proposal: Propose): void {
  const { role, log, term } = node;
  if (role.kind !== 'leader') {
    rejectRequest(node, 'propose', proposal.id, 'not-leader');
    return;
  }
  const first = log.last.index + 1;
  const entries = proposal.payloads.map((payload, i) => ({ index: first + i, term, payload }));
  const bytes = entries.reduce((sum, entry) => sum + computeEntryBytes(entry), 0);
  const reason = findRejectionReason(node, role, entries, bytes);
  if (reason !== null) {
    rejectRequest(node, 'propose', proposal.id, reason);
    return;
  }
  log.append(entries);
  node.durability.recordAppend(first);
  role.uncommittedBytes += bytes;
  node.effects.push({ kind: 'accepted', id: proposal.id, index: first, term });
  for (const progress of role.followers.values()) replicate(node, role, progress);
}

/**
 * Returns why the proposal is rejected, or null. `uncommitted-full` and `log-full` are backpressure, so a retry may
 * succeed.
 */
function findRejectionReason(
  { log, options: { limits } }: RaftNode,
  leader: Leader,
  entries: readonly RaftEntry[],
  bytes: number,
): RaftRejectionReason | null {
  if (leader.transfer !== null) return 'transferring';
  if (entries.length === 0) return 'empty';
  const isTooLarge = ({ payload }: RaftEntry): boolean =>
    (payload?.length ?? 0) > limits.payloadBytesMax;
  if (entries.some(isTooLarge) || bytes > limits.uncommittedBytesMax) return 'too-large';
  if (leader.uncommittedBytes + bytes > limits.uncommittedBytesMax) return 'uncommitted-full';
  return log.bytes + bytes > limits.logBytesMax ? 'log-full' : null;
}
