/** A node becomes a follower on a higher term (Raft thesis, 3.3), a leader's message (3.4) or quorum loss (6.2). */
import type { RaftRejectionReason, Rejected } from './effect.ts';
import type { NodeId, Term } from './log-entry.ts';
import type { RaftNode } from './raft-node.ts';
import type { Follower } from './role.ts';

/**
 * Becomes a follower with no known leader. `term` must not be lower than the current term. A higher term clears the
 * vote and drops the messages that wait for a disk write.
 */
export function becomeFollower(node: RaftNode, term: Term): void {
  if (term > node.term) enterTerm(node, term, null);
  if (node.role.kind === 'leader') resetElectionTimer(node);
  node.role = { kind: 'follower', leader: null, lastContactAt: null, incoming: null };
}

/** Changes the term and the vote together, so that they are persisted in one write. */
export function enterTerm(node: RaftNode, term: Term, vote: NodeId | null): void {
  node.term = term;
  node.vote = vote;
  node.incarnations.clear();
  node.durability.dropHeld();
  node.durability.recordHardState();
}

/** Records a message from the current term's leader and resets the election timer. */
export function followLeader(node: RaftNode, from: NodeId): Follower {
  const { role } = node;
  const isSameLeader = role.kind === 'follower' && role.leader === from;
  const incoming = isSameLeader ? role.incoming : null;
  const follower: Follower = { kind: 'follower', leader: from, lastContactAt: node.now, incoming };
  node.role = follower;
  resetElectionTimer(node);
  return follower;
}

/** `node.electionTimeoutMs` is randomized, so that followers rarely start elections at the same time (3.4). */
export function resetElectionTimer(node: RaftNode): void {
  node.electionDeadline = node.now + node.electionTimeoutMs;
}

/** A leader counts as active for one election timeout after its last message (4.2.3). */
export function hasActiveLeader({ role, now, options }: RaftNode): boolean {
  if (role.kind === 'leader') return true;
  if (role.kind !== 'follower' || role.lastContactAt === null) return false;
  return now - role.lastContactAt < options.electionTimeoutMs;
}

export function rejectRequest(
  node: RaftNode,
  request: Rejected['request'],
  id: number,
  reason: RaftRejectionReason,
): void {
  node.effects.push({ kind: 'refused', request, id, reason, leader: node.leader });
}
