/** Validates an incoming message's version, cluster, recipient, sender and body. */
import type { MessageDropReason } from './effect.ts';
import type { Position, RaftEntry } from './log-entry.ts';
import {
  type Append,
  type AppendConflict,
  MESSAGE_VERSION,
  type Message,
  type MessageBody,
} from './message.ts';
import { isNonNegativeInteger } from './options.ts';
import type { RaftNode } from './raft-node.ts';
import type { SnapshotMeta } from './snapshot.ts';

/** Returns null if the message is valid. */
export function findDropReason(node: RaftNode, message: Message): MessageDropReason | null {
  const { version, clusterId, from, to, incarnation, term } = message;
  if (version !== MESSAGE_VERSION) return 'other-version';
  if (clusterId !== node.options.clusterId) return 'other-cluster';
  if (to !== node.id) return 'not-for-us';
  if (!node.peers.includes(from)) return 'unknown-sender';
  if (!isNonNegativeInteger(incarnation) || !isNonNegativeInteger(term)) return 'malformed';
  // A peer's incarnation increases with each restart. A message sent before the peer restarted may contradict its
  // current state. The count starts over on a new disk, which is used only in later terms.
  const mayHaveNewDisk = term > node.term || message.body.kind === 'rejoin';
  if (!mayHaveNewDisk && incarnation < (node.incarnations.get(from) ?? 0)) return 'old-incarnation';
  return isValidBody(message.body, term) ? null : 'malformed';
}

function isValidBody(body: MessageBody, term: number): boolean {
  switch (body.kind) {
    case 'pre-vote':
      return isNonNegativeInteger(body.campaignTerm) && isValidPosition(body.last, term);
    case 'pre-vote-reply':
      return isNonNegativeInteger(body.campaignTerm);
    case 'vote':
      return isValidPosition(body.last, term);
    case 'vote-reply':
    case 'timeout-now':
      return true;
    case 'rejoin':
      return isNonNegativeInteger(body.rejoinTerm);
    case 'append':
      return isValidAppend(body, term);
    case 'append-reply':
      return (
        isNonNegativeInteger(body.round) &&
        (body.isMatch ? isNonNegativeInteger(body.match) : isValidConflict(body))
      );
    case 'snapshot-chunk': {
      const { snapshot, offset, bytes, round } = body;
      if (
        !isValidSnapshotMeta(snapshot, term) ||
        !isNonNegativeInteger(offset) ||
        !isNonNegativeInteger(round)
      )
        return false;
      return offset + bytes.length <= snapshot.size;
    }
    case 'snapshot-reply':
      return (
        isNonNegativeInteger(body.received) &&
        isNonNegativeInteger(body.round) &&
        body.received <= body.snapshot.size
      );
    default: // A peer added a kind without increasing MESSAGE_VERSION.
      return false;
  }
}

function isValidConflict({ prevIndex, conflict: { index, term } }: AppendConflict): boolean {
  return (
    isNonNegativeInteger(prevIndex) &&
    isNonNegativeInteger(index) &&
    (term === null || isNonNegativeInteger(term))
  );
}

function isValidAppend({ prev, entries, commit, round }: Append, term: number): boolean {
  if (!isValidPosition(prev, term) || !isNonNegativeInteger(commit) || !isNonNegativeInteger(round))
    return false;
  return entries.every((entry, i) => isValidSuccessor(entry, entries[i - 1] ?? prev, term));
}

/** Log indexes have no gaps, and terms never decrease. */
function isValidSuccessor(entry: RaftEntry, previous: Position, termMax: number): boolean {
  return (
    entry.index === previous.index + 1 &&
    entry.term >= previous.term &&
    isValidPosition(entry, termMax)
  );
}

function isValidPosition({ index, term }: Position, termMax: number): boolean {
  return isNonNegativeInteger(index) && isNonNegativeInteger(term) && term <= termMax;
}

function isValidSnapshotMeta(meta: SnapshotMeta, termMax: number): boolean {
  return (
    isValidPosition(meta, termMax) &&
    meta.index > 0 &&
    isNonNegativeInteger(meta.size) &&
    isNonNegativeInteger(meta.checksum)
  );
}
