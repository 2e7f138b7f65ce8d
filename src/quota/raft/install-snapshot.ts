/** Both sides of InstallSnapshot (Raft thesis, 5.1), for a follower that needs entries the leader has discarded. */

import { sendMatchReply } from './appending.ts';
import type { FollowerProgress } from './follower-progress.ts';
import type { NodeId } from './log-entry.ts';
import type { SnapshotChunk, SnapshotReply } from './message.ts';
import type { RaftNode } from './raft-node.ts';
import type { Follower, IncomingSnapshot, Leader } from './role.ts';
import { dropMessage, sendNow, sendWhenDurable } from './sending.ts';
import { isIntact, isSameSnapshot, type Snapshot } from './snapshot.ts';

/** Starts sending the snapshot. Each chunk is sent after the previous one is acknowledged. */
export function startSnapshot(node: RaftNode, leader: Leader, progress: FollowerProgress): void {
  const { snapshot } = node;
  if (snapshot === null) return;
  progress.state = { kind: 'snapshot', snapshot, offset: 0 };
  sendChunk(node, leader, progress);
}

/** Sends the follower's next chunk. Every heartbeat resends it until it is acknowledged. */
export function sendChunk(node: RaftNode, leader: Leader, { peer, state }: FollowerProgress): void {
  if (state.kind !== 'snapshot') return;
  const { snapshot, offset } = state;
  const bytes = snapshot.bytes.subarray(offset, offset + node.options.limits.chunkBytesMax);
  const round = leader.rounds.latest;
  sendNow(node, peer, { kind: 'snapshot-chunk', snapshot: snapshot.meta, offset, bytes, round });
}

/** Ignores duplicate replies. If the follower starts over, the next heartbeat sends the first chunk. */
export function handleSnapshotReply(
  node: RaftNode,
  leader: Leader,
  progress: FollowerProgress,
  reply: SnapshotReply,
): void {
  leader.rounds.recordAck(progress.peer, reply.round);
  const { state } = progress;
  if (state.kind !== 'snapshot' || !isSameSnapshot(state.snapshot.meta, reply.snapshot)) return;
  if (reply.received > state.offset) {
    state.offset = reply.received;
    sendChunk(node, leader, progress);
  } else if (reply.received === 0) state.offset = 0;
}

/**
 * Handles a chunk from the leader of the current term. Once the snapshot is complete and its checksum matches, it
 * replaces the log and is acknowledged with an append reply.
 */
export function handleSnapshotChunk(
  node: RaftNode,
  follower: Follower,
  from: NodeId,
  chunk: SnapshotChunk,
): void {
  const { snapshot: meta, round } = chunk;
  if (isCoveredByLog(node, chunk)) {
    node.commit = Math.max(node.commit, meta.index);
    sendMatchReply(node, from, { match: node.commit, round });
    return;
  }
  const incoming = addChunk(node, follower, from, chunk);
  if (incoming === null) return;
  const { received } = incoming;
  if (received === meta.size) installSnapshot(node, from, incoming, round);
  else sendWhenDurable(node, from, { kind: 'snapshot-reply', snapshot: meta, received, round });
}

/** A log that has the snapshot's last entry also has all earlier entries. */
function isCoveredByLog(
  { commit, log }: RaftNode,
  { snapshot: { index, term } }: SnapshotChunk,
): boolean {
  return index <= commit || log.positionAt(index)?.term === term;
}

/**
 * Ignores out-of-order chunks. A chunk of a different snapshot or a wrong checksum restarts the transfer, so a complete
 * result is intact. Returns null if the snapshot can never be accepted.
 */
export function addChunk(
  node: RaftNode,
  follower: Follower,
  from: NodeId,
  { snapshot: meta, offset, bytes }: SnapshotChunk,
): IncomingSnapshot | null {
  if (meta.size > node.options.limits.snapshotBytesMax) {
    dropMessage(node, from, 'snapshot-too-large');
    return null;
  }
  let incoming = follower.incoming;
  if (incoming === null || !isSameSnapshot(incoming.meta, meta)) {
    incoming = { meta, bytes: new Uint8Array(meta.size), received: 0 };
    follower.incoming = incoming;
  }
  if (offset === incoming.received) {
    incoming.bytes.set(bytes, offset);
    incoming.received += bytes.length;
  }
  if (incoming.received < meta.size) return incoming;
  follower.incoming = null;
  if (isIntact(incoming)) return incoming;
  dropMessage(node, from, 'snapshot-corrupt');
  return meta.size === 0 ? null : { ...incoming, received: 0 };
}

/** Resets the log to the snapshot. Once that is durable, the state machine receives it and the leader gets a reply. */
export function installSnapshot(
  node: RaftNode,
  from: NodeId,
  { meta, bytes }: Snapshot,
  round: number,
): void {
  node.durability.recordTruncation(node.log.base.index + 1);
  node.log.resetTo(meta);
  node.durability.recordSnapshot({ meta, bytes });
  node.commit = meta.index;
  sendMatchReply(node, from, { match: meta.index, round });
}
