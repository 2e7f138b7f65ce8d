/**
 * Leadership transfer (Raft thesis, 3.10). The leader rejects new proposals, brings the successor up to date and tells
 * it to start an election. The transfer is aborted after one election timeout.
 */

import type { FollowerProgress } from './follower-progress.ts';
import { rejectRequest } from './following.ts';
import type { Transfer } from './input.ts';
import type { NodeId } from './log-entry.ts';
import type { RaftNode } from './raft-node.ts';
import type { Leader, LeadershipTransfer } from './role.ts';
import { sendNow } from './sending.ts';

export function handleTransfer(node: RaftNode, { id, to }: Transfer): void {
  const { role } = node;
  if (role.kind !== 'leader') {
    rejectRequest(node, 'transfer', id, 'not-leader');
    return;
  }
  const successor = role.followers.get(to ?? findMostUpToDate(role) ?? '');
  if (successor === undefined) rejectRequest(node, 'transfer', id, 'no-such-peer');
  else if (role.transfer !== null) rejectRequest(node, 'transfer', id, 'transferring');
  else {
    const deadline = node.now + node.options.electionTimeoutMs;
    role.transfer = { id, to: successor.peer, deadline };
    tryFinishTransfer(node, role.transfer, successor);
  }
}

/** Sends TimeoutNow if the successor has the whole log. Called repeatedly, because the message may be lost. */
export function tryFinishTransfer(
  node: RaftNode,
  { to }: LeadershipTransfer,
  { match }: FollowerProgress,
): void {
  if (match === node.log.last.index) sendNow(node, to, { kind: 'timeout-now' });
}

/** Considers only followers that replied in this term. */
function findMostUpToDate({ followers, rounds }: Leader): NodeId | null {
  const responsive = [...followers.values()].filter(({ peer }) => rounds.hasAcked(peer));
  return responsive.sort((a, b) => b.match - a.match)[0]?.peer ?? null;
}
