/** Checks an incoming message's term (Raft thesis, 3.3), then dispatches its body. */
import { handleAppend } from './appending.ts';
import {
  campaign,
  handlePreVote,
  handlePreVoteReply,
  handleVote,
  handleVoteReply,
} from './election.ts';
import { becomeFollower, followLeader, hasActiveLeader } from './following.ts';
import type { Received } from './input.ts';
import { handleSnapshotChunk, handleSnapshotReply } from './install-snapshot.ts';
import type { NodeId } from './log-entry.ts';
import type { Append, AppendReply, Message, SnapshotChunk, SnapshotReply } from './message.ts';
import { findDropReason } from './message-check.ts';
import type { RaftNode } from './raft-node.ts';
import { handleRejoin, receiveWhileRejoining } from './rejoin.ts';
import { handleAppendReply } from './replication.ts';
import { dropMessage, sendWhenDurable } from './sending.ts';

export function receive(node: RaftNode, { message, rejoinTerm }: Received): void {
  const reason = findDropReason(node, message);
  if (reason !== null) {
    dropMessage(node, message.from, reason);
    return;
  }
  const { from, term, body } = message;
  if (rejoinTerm !== undefined) receiveWhileRejoining(node, message, rejoinTerm);
  else if (body.kind === 'pre-vote') handlePreVote(node, from, body);
  else if (term < node.term) rejectStaleTerm(node, message);
  else {
    if (term > node.term) {
      if (isDisruptive(node, message)) return;
      becomeFollower(node, term);
    }
    recordIncarnation(node, message);
    dispatch(node, message);
  }
}

/** A node with an active leader ignores vote requests, even from a higher term (4.2.3). */
function isDisruptive(node: RaftNode, { body }: Message): boolean {
  return body.kind === 'vote' && !body.isTransfer && hasActiveLeader(node);
}

/** Rejects stale requests so that the sender learns the new term. Stale replies are ignored. */
function rejectStaleTerm(node: RaftNode, { from, body }: Message): void {
  if (body.kind === 'vote') {
    sendWhenDurable(node, from, { kind: 'vote-reply', isGranted: false });
  } else if (body.kind === 'append' || body.kind === 'snapshot-chunk') {
    const conflict = { index: 0, term: null };
    // The sender may lead the new term too, where an echoed round would confirm a different heartbeat.
    const round = 0;
    const kind = 'append-reply';
    sendWhenDurable(node, from, { kind, isMatch: false, prevIndex: 0, conflict, round });
  }
}

/** Handles a message from the current term. */
function dispatch(node: RaftNode, { from, body }: Message): void {
  switch (body.kind) {
    case 'pre-vote': // Already handled, regardless of term.
      return;
    case 'pre-vote-reply':
      handlePreVoteReply(node, from, body);
      return;
    case 'vote':
      handleVote(node, from, body);
      return;
    case 'vote-reply':
      handleVoteReply(node, from, body);
      return;
    case 'append':
    case 'snapshot-chunk':
      handleLeaderMessage(node, from, body);
      return;
    case 'append-reply':
    case 'snapshot-reply':
      handleFollowerMessage(node, from, body);
      return;
    case 'rejoin':
      handleRejoin(node, from, body);
      return;
    case 'timeout-now':
      if (node.role.kind === 'follower') campaign(node, true);
      return;
  }
}

/** A term has only one leader, so messages from a second leader are dropped. */
function handleLeaderMessage(node: RaftNode, from: NodeId, body: Append | SnapshotChunk): void {
  if (node.leader !== null && node.leader !== from) {
    dropMessage(node, from, 'second-leader');
    return;
  }
  const follower = followLeader(node, from);
  if (body.kind === 'append') handleAppend(node, from, body);
  else handleSnapshotChunk(node, follower, from, body);
}

function handleFollowerMessage(
  node: RaftNode,
  from: NodeId,
  body: AppendReply | SnapshotReply,
): void {
  const { role } = node;
  const progress = role.kind === 'leader' ? role.followers.get(from) : undefined;
  if (role.kind !== 'leader' || progress === undefined) return;
  if (body.kind === 'append-reply') handleAppendReply(node, role, progress, body);
  else handleSnapshotReply(node, role, progress, body);
}

/** A higher incarnation than the last one seen means that the peer restarted. */
function recordIncarnation({ incarnations, role }: RaftNode, { from, incarnation }: Message): void {
  const known = incarnations.get(from) ?? incarnation;
  incarnations.set(from, incarnation);
  if (known < incarnation && role.kind === 'leader') role.followers.get(from)?.recordRestart();
}
