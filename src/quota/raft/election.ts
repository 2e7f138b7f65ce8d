/**
 * Leader election (Raft thesis, 3.4). Each election starts with a pre-vote (9.6), so a partitioned or lagging node does
 * not raise its term and disrupt the leader when it returns.
 *
 * A voter grants one vote per term, to a candidate whose log is at least as up to date as its own (3.6.1). A
 * candidate's own vote counts only once it is durable.
 */
import { enterTerm, hasActiveLeader, resetElectionTimer } from './following.ts';
import { becomeLeader } from './leadership.ts';
import type { NodeId, Position } from './log-entry.ts';
import type { PreVote, PreVoteReply, Vote, VoteReply } from './message.ts';
import type { RaftNode } from './raft-node.ts';
import type { Role } from './role.ts';
import { sendWhenDurable } from './sending.ts';

/** Asks the peers whether this node would win the next term. The term and vote do not change. */
export function startPreVote(node: RaftNode): void {
  node.role = { kind: 'pre-candidate', granted: new Set() };
  resetElectionTimer(node);
  const campaignTerm = node.term + 1;
  for (const peer of node.peers) {
    sendWhenDurable(node, peer, { kind: 'pre-vote', campaignTerm, last: getLastPosition(node) });
  }
  tallyPreVote(node);
}

export function handlePreVoteReply(node: RaftNode, from: NodeId, reply: PreVoteReply): void {
  const { role } = node;
  if (role.kind !== 'pre-candidate' || reply.campaignTerm !== node.term + 1) return;
  if (!reply.isGranted) return;
  role.granted.add(from);
  tallyPreVote(node);
}

/** Starts an election. With `isTransfer` (3.10), followers vote even if they have an active leader. */
export function campaign(node: RaftNode, isTransfer: boolean): void {
  enterTerm(node, node.term + 1, node.id);
  const voteSequence = node.durability.pendingSequence;
  node.role = { kind: 'candidate', granted: new Set(), voteSequence };
  resetElectionTimer(node);
  for (const peer of node.peers) {
    sendWhenDurable(node, peer, { kind: 'vote', last: getLastPosition(node), isTransfer });
  }
}

export function handleVoteReply(node: RaftNode, from: NodeId, reply: VoteReply): void {
  const { role } = node;
  if (role.kind !== 'candidate' || !reply.isGranted) return;
  role.granted.add(from);
  tallyVotes(node);
}

/** Called after every vote and every disk write, because the candidate's own vote counts only once it is durable. */
export function tallyVotes(node: RaftNode): void {
  const { role } = node;
  if (role.kind !== 'candidate' || !node.durability.isDurable(role.voteSequence)) return;
  if (hasQuorum(node, role)) becomeLeader(node);
}

function tallyPreVote(node: RaftNode): void {
  const { role } = node;
  if (role.kind === 'pre-candidate' && hasQuorum(node, role)) campaign(node, false);
}

function hasQuorum(node: RaftNode, role: Extract<Role, { granted: Set<NodeId> }>): boolean {
  return role.granted.size + 1 >= node.quorum;
}

function getLastPosition({ log: { last } }: RaftNode): { index: number; term: number } {
  return { index: last.index, term: last.term };
}

/** Grants a pre-vote if this node would vote and has no active leader (9.6). No state changes. */
export function handlePreVote(node: RaftNode, from: NodeId, { campaignTerm, last }: PreVote): void {
  const isGranted = campaignTerm > node.term && isUpToDate(node, last) && !hasActiveLeader(node);
  sendWhenDurable(node, from, { kind: 'pre-vote-reply', campaignTerm, isGranted });
}

/** Handles RequestVote for the current term. A granted vote is persisted before the reply is sent. */
export function handleVote(node: RaftNode, from: NodeId, { last }: Vote): void {
  const isGranted = canVoteFor(node, from) && isUpToDate(node, last);
  if (isGranted) {
    node.vote = from;
    node.durability.recordHardState();
    resetElectionTimer(node);
  }
  sendWhenDurable(node, from, { kind: 'vote-reply', isGranted });
}

/** The same candidate may ask again, because the first reply may be lost. */
function canVoteFor(node: RaftNode, candidate: NodeId): boolean {
  return node.vote === null || node.vote === candidate;
}

/** Whether the candidate's log is at least as recent as this node's: by last term, then by length. */
function isUpToDate(node: RaftNode, { index, term }: Position): boolean {
  const local = node.log.last;
  return term > local.term || (term === local.term && index >= local.index);
}
