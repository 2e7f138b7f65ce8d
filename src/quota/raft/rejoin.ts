/**
 * Both sides of restoring a voter that lost its disk. The voter writes, grants and acknowledges nothing until it has a
 * snapshot that ends in its *rejoin term* or later, a term that it cannot have reached before (see ClusterBootstrap).
 * That snapshot would have replaced its term, vote and log even if it had kept them, so the loss no longer matters.
 * docs/internals/quotas.md has the full argument.
 */
import { campaign } from './election.ts';
import { becomeFollower, followLeader } from './following.ts';
import { addChunk, installSnapshot, startSnapshot } from './install-snapshot.ts';
import type { NodeId, Term } from './log-entry.ts';
import type { Message, Rejoin } from './message.ts';
import type { RaftNode } from './raft-node.ts';
import { replyInSenderTerm } from './sending.ts';
import type { Snapshot } from './snapshot.ts';

/** The snapshot is the voter's first write, so a crash leaves either an empty disk or an ordinary follower. */
export function receiveWhileRejoining(node: RaftNode, message: Message, rejoinTerm: Term): void {
  const { from, term, body } = message;
  const isInstalling = node.commit > 0;
  if (isInstalling || node.role.kind !== 'follower') return;
  if (body.kind !== 'append' && body.kind !== 'snapshot-chunk') return;
  if (body.kind === 'append' || body.snapshot.term < rejoinTerm) {
    replyInSenderTerm(node, message, { kind: 'rejoin', rejoinTerm });
    return;
  }
  const incoming = addChunk(node, node.role, from, body);
  if (incoming === null) return;
  const { meta: snapshot, received } = incoming;
  if (received < snapshot.size) {
    // Round 0 confirms no heartbeat, so this voter extends no lease.
    replyInSenderTerm(node, message, { kind: 'snapshot-reply', snapshot, received, round: 0 });
    return;
  }
  becomeFollower(node, term);
  followLeader(node, from);
  installSnapshot(node, from, incoming, body.round);
}

/** Takes the leader one step toward sending the snapshot. The voter repeats its request after every heartbeat. */
export function handleRejoin(node: RaftNode, from: NodeId, { rejoinTerm }: Rejoin): void {
  const { role } = node;
  const progress = role.kind === 'leader' ? role.followers.get(from) : undefined;
  if (role.kind !== 'leader' || progress === undefined || role.transfer !== null) return;
  const isRecent = (snapshot: Snapshot | null): boolean => (snapshot?.meta.term ?? 0) >= rejoinTerm;
  if (node.term < rejoinTerm) {
    // The leader succeeds itself. It must not skip a term, because rejoin terms rely on that.
    campaign(node, true);
  } else if (isRecent(node.snapshot)) {
    const { state } = progress;
    if (state.kind !== 'snapshot' || !isRecent(state.snapshot)) startSnapshot(node, role, progress);
  } else if (node.applied >= role.firstIndex && node.createdSnapshotIndex < role.firstIndex) {
    node.effects.push({ kind: 'take-snapshot', index: node.applied });
  }
}
