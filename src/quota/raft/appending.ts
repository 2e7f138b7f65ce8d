/**
 * The follower's side of log replication (Raft thesis, 3.5). A follower appends entries only after a position that both
 * logs share, and truncates only entries that conflict with the leader's.
 */

import {
  computeEntryBytes,
  type LogIndex,
  type NodeId,
  type Position,
  type RaftEntry,
} from './log-entry.ts';
import type { Append, AppendReply } from './message.ts';
import type { RaftNode } from './raft-node.ts';
import { dropMessage, sendWhenDurable } from './sending.ts';

/** Handles AppendEntries from the leader of the current term. */
export function handleAppend(node: RaftNode, from: NodeId, append: Append): void {
  if (conflictsWithCommitted(node, append)) {
    dropMessage(node, from, 'conflicts-with-committed');
    return;
  }
  const { round } = append;
  const { prev, entries } = skipCommitted(node, append);
  if (!hasPosition(node, prev)) {
    const conflict = node.log.buildConflictHint(prev.index);
    sendReply(node, from, {
      kind: 'append-reply',
      isMatch: false,
      prevIndex: prev.index,
      conflict,
      round,
    });
    return;
  }
  const accepted = limitToCapacity(node, entries);
  appendMissing(node, accepted);
  const match = prev.index + accepted.length;
  node.commit = Math.max(node.commit, Math.min(append.commit, match));
  sendMatchReply(node, from, { match, isFull: accepted.length < entries.length, round });
}

/** The reply is sent once this follower has the leader's entries up to `match` on disk. */
export function sendMatchReply(
  node: RaftNode,
  to: NodeId,
  { match, isFull = false, round }: { match: LogIndex; isFull?: boolean; round: number },
): void {
  sendReply(node, to, { kind: 'append-reply', isMatch: true, match, isFull, round });
}

function sendReply(node: RaftNode, to: NodeId, body: AppendReply): void {
  sendWhenDurable(node, to, body);
}

/**
 * Skips the entries that this follower has committed. They must match the leader's entries, because every leader has
 * all committed entries (3.6.3). A delayed append may start far below the commit index.
 */
function skipCommitted(
  node: RaftNode,
  { prev, entries }: Append,
): Pick<Append, 'prev' | 'entries'> {
  const skipped = node.commit - prev.index;
  if (skipped <= 0) return { prev, entries };
  const committed = node.log.positionAt(node.commit);
  return { prev: committed ?? prev, entries: entries.slice(skipped) };
}

/** Whether the append contradicts a committed entry, which can happen only if a voter lost its log. */
function conflictsWithCommitted(node: RaftNode, { prev, entries }: Append): boolean {
  return [prev, ...entries].some(({ index, term }) => {
    const local = index <= node.commit ? node.log.positionAt(index) : null;
    return local !== null && local.term !== term;
  });
}

function hasPosition(node: RaftNode, { index, term }: Position): boolean {
  const local = node.log.positionAt(index);
  return local !== null && local.term === term;
}

/**
 * Returns the entries that fit within `logBytesMax`. The maximum is ignored if no applied entries can be compacted.
 * Otherwise, a log full of uncommitted entries would block the new entry that is needed to commit them.
 */
function limitToCapacity(
  { log, options, applied }: RaftNode,
  entries: readonly RaftEntry[],
): readonly RaftEntry[] {
  if (applied <= log.base.index) return entries;
  let bytes = log.bytes;
  const overflowIndex = entries.findIndex((entry) => {
    if (log.at(entry.index) === null) bytes += computeEntryBytes(entry);
    return bytes > options.limits.logBytesMax;
  });
  return overflowIndex < 0 ? entries : entries.slice(0, overflowIndex);
}

/** Truncates the log only where terms differ, so a delayed append cannot remove newer entries (3.5). */
function appendMissing(node: RaftNode, entries: readonly RaftEntry[]): void {
  const { log, durability } = node;
  const missing = entries.slice(countMatching(node, entries));
  const [first] = missing;
  if (first === undefined) return;
  if (first.index <= log.last.index) {
    log.truncateFrom(first.index);
    durability.recordTruncation(first.index);
  }
  log.append(missing);
  durability.recordAppend(first.index);
}

/** Counts the leading `entries` that are already in the log. */
function countMatching(node: RaftNode, entries: readonly RaftEntry[]): number {
  const isInLog = ({ index, term }: RaftEntry): boolean => {
    const local = node.log.at(index);
    return local?.term === term;
  };
  const mismatchIndex = entries.findIndex((entry) => !isInLog(entry));
  return mismatchIndex < 0 ? entries.length : mismatchIndex;
}
