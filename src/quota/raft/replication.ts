/**
 * The leader's side of log replication (Raft thesis, 3.5). Appends are pipelined up to the in-flight limit (10.2.2).
 * After a rejection, the leader backs up to where the logs match. This module also commits and applies entries (3.6.2).
 */
import type { FollowerProgress } from './follower-progress.ts';
import { sendChunk, startSnapshot } from './install-snapshot.ts';
import { computeEntryBytes } from './log-entry.ts';
import type { AppendReply } from './message.ts';
import type { RaftNode } from './raft-node.ts';
import type { Leader } from './role.ts';
import { dropMessage, sendNow } from './sending.ts';
import { tryFinishTransfer } from './transfer.ts';

/**
 * Always sends at least one message, to reset the follower's election timer. The reply reveals any lost appends.
 * Unacknowledged entries are not resent until the follower replies, so an unreachable follower costs little.
 */
export function sendHeartbeat(node: RaftNode, leader: Leader, progress: FollowerProgress): void {
  if (progress.state.kind === 'snapshot') {
    sendChunk(node, leader, progress);
    return;
  }
  const { inFlightMax, appendBytesMax } = node.options.limits;
  const bytesMax = progress.canSendEntries(inFlightMax) ? appendBytesMax : 0;
  sendAppend(node, leader, progress, bytesMax);
  replicate(node, leader, progress);
  if (leader.transfer?.to === progress.peer) tryFinishTransfer(node, leader.transfer, progress);
}

/** Sends missing entries until none are left or the in-flight limit is reached. */
export function replicate(node: RaftNode, leader: Leader, progress: FollowerProgress): void {
  const { inFlightMax, appendBytesMax } = node.options.limits;
  for (let sent = 0; sent < inFlightMax; sent++) {
    if (progress.next > node.log.last.index || !progress.canSendEntries(inFlightMax)) return;
    sendAppend(node, leader, progress, appendBytesMax);
  }
}

export function handleAppendReply(
  node: RaftNode,
  leader: Leader,
  progress: FollowerProgress,
  reply: AppendReply,
): void {
  leader.rounds.recordAck(progress.peer, reply.round);
  if (reply.isMatch) {
    if (reply.match > progress.match) progress.matchRound = leader.rounds.latest;
    progress.recordMatch(Math.min(reply.match, node.log.last.index));
    if (reply.isFull) progress.probeFrom(progress.match + 1, true);
    advanceCommit(node, leader);
    replicate(node, leader, progress);
    if (leader.transfer?.to === progress.peer) tryFinishTransfer(node, leader.transfer, progress);
  } else if (progress.isCurrentRejection(reply.prevIndex)) {
    progress.probeFrom(Math.min(node.log.findNextIndex(reply.conflict), reply.prevIndex));
    replicate(node, leader, progress);
  } else if (
    reply.prevIndex > 0 &&
    reply.prevIndex <= progress.match &&
    reply.round > progress.matchRound
  ) {
    // The rejection cannot be a delayed one. Without a reset, the follower would confirm heartbeats but never
    // accept an entry.
    dropMessage(node, progress.peer, 'outdated-disk');
    progress.match = 0;
    progress.probeFrom(reply.prevIndex);
  }
}

/**
 * Sends one append, which is empty if `bytesMax` is 0. Sends a snapshot instead if the entry before `progress.next` was
 * discarded.
 */
function sendAppend(
  node: RaftNode,
  leader: Leader,
  progress: FollowerProgress,
  bytesMax: number,
): void {
  const { log, commit } = node;
  const prev = log.positionAt(progress.next - 1);
  if (prev === null) {
    startSnapshot(node, leader, progress);
    return;
  }
  const entries = bytesMax === 0 ? [] : log.slice(progress.next, log.last.index, bytesMax);
  const { index, term } = prev;
  const round = leader.rounds.latest;
  sendNow(node, progress.peer, { kind: 'append', prev: { index, term }, entries, commit, round });
  const last = entries.at(-1);
  if (last !== undefined) progress.recordSent(last.index);
}

/**
 * Commits up to the highest index that is durable on a quorum, if that entry is from the current term. An entry from an
 * older term can still be overwritten even though a quorum has it (figure 3.7).
 */
export function advanceCommit(node: RaftNode, leader: Leader): void {
  const matchIndexes = [...leader.followers.values()].map(({ match }) => match);
  matchIndexes.push(node.durability.durableIndex);
  const index = matchIndexes.sort((a, b) => b - a)[node.quorum - 1] ?? 0;
  if (index <= node.commit) return;
  if (node.log.at(index)?.term !== node.term) return;
  for (const entry of node.log.slice(node.commit + 1, index)) {
    leader.uncommittedBytes -= computeEntryBytes(entry);
  }
  node.commit = index;
}

/**
 * Applies entries that are both committed and durable on this node, so the state machine is never ahead of the log on
 * disk. Entries never reach the disk before the snapshot that they follow, so a leader's snapshot is always installed
 * first.
 */
export function applyCommitted(node: RaftNode): void {
  const { log, durability } = node;
  const entries = log.slice(node.applied + 1, Math.min(node.commit, durability.durableIndex));
  const last = entries.at(-1);
  if (last === undefined) return;
  node.applied = last.index;
  node.effects.push({ kind: 'apply', entries });
}
