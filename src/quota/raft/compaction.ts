/** Log compaction (Raft thesis, 5.1): once a snapshot is durable, the entries it covers are discarded. */
import { rejectRequest } from './following.ts';
import type { SnapshotCreated } from './input.ts';
import type { LogIndex } from './log-entry.ts';
import type { RaftNode } from './raft-node.ts';
import { createSnapshot, type Snapshot } from './snapshot.ts';

/** Schedules the state machine's snapshot to be persisted. */
export function handleSnapshotCreated(node: RaftNode, { index, bytes }: SnapshotCreated): void {
  const entry = node.log.at(index);
  if (entry === null || index > node.applied || index <= node.createdSnapshotIndex) {
    rejectRequest(node, 'snapshot-created', index, 'out-of-range');
  } else if (bytes.length > node.options.limits.snapshotBytesMax) {
    rejectRequest(node, 'snapshot-created', index, 'too-large');
  } else {
    node.createdSnapshotIndex = index;
    node.durability.recordSnapshot(createSnapshot(entry, bytes));
  }
}

/** Compacts the log. A snapshot received from the leader is also installed in the state machine. */
export function handleSnapshotDurable(node: RaftNode, snapshot: Snapshot): void {
  const { index } = snapshot.meta;
  node.snapshot = snapshot;
  if (index > node.applied) {
    node.applied = index;
    node.effects.push({ kind: 'install-snapshot', snapshot });
  }
  node.log.compactThrough(Math.min(index, findCompactionLimit(node)));
  // The log may have been reset to a later snapshot that is not durable yet.
  node.effects.push({ kind: 'compact', through: Math.min(node.log.base.index, index) });
}

/**
 * Returns the highest index that may be discarded. A follower that is receiving a snapshot will need the entries after
 * that snapshot. Without them it would need another snapshot, and might never catch up.
 */
function findCompactionLimit(node: RaftNode): LogIndex {
  const { role } = node;
  if (role.kind !== 'leader' || isLogHalfFull(node)) return Infinity;
  let lowest = Infinity;
  for (const { peer, state } of role.followers.values()) {
    if (state.kind !== 'snapshot' || !role.rounds.hasAckedRecently(peer)) continue;
    lowest = Math.min(lowest, state.snapshot.meta.index);
  }
  return lowest;
}

function isLogHalfFull({ log, options: { limits } }: RaftNode): boolean {
  return log.bytes * 2 > limits.logBytesMax;
}
