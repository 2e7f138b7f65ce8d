/**
 * `step` is the only way to change a Raft node. It takes an input and returns effects (such as writes and sends) for
 * the caller to execute in order. It is synchronous and deterministic: it does no I/O, and time and randomness are
 * inputs.
 */
import type { MonotonicMs } from '../../core/time.ts';
import { handleSnapshotCreated, handleSnapshotDurable } from './compaction.ts';
import type { Effect } from './effect.ts';
import { startPreVote, tallyVotes } from './election.ts';
import type { Input, Tick } from './input.ts';
import { computeLeaderDeadline, handlePropose, tickLeader } from './leadership.ts';
import type { RaftNode } from './raft-node.ts';
import { receive } from './receiving.ts';
import { advanceCommit, applyCommitted } from './replication.ts';
import { handleTransfer } from './transfer.ts';

/** Mutates `node`. `now` is the node's monotonic time. If it goes backward, the node keeps its previous time. */
export function step(node: RaftNode, input: Input, now: MonotonicMs): readonly Effect[] {
  node.now = Math.max(node.now, now);
  node.effects = [];
  dispatch(node, input);
  finishStep(node);
  return node.effects;
}

function dispatch(node: RaftNode, input: Input): void {
  switch (input.kind) {
    case 'message':
      receive(node, input);
      return;
    case 'tick':
      handleTick(node, input);
      return;
    case 'propose':
      handlePropose(node, input);
      return;
    case 'persisted':
      handlePersisted(node, input.sequence);
      return;
    case 'transfer':
      handleTransfer(node, input);
      return;
    case 'snapshot-created':
      handleSnapshotCreated(node, input);
      return;
  }
}

/** Every tick randomizes the election timeout (Raft thesis, 3.4), so that split votes do not repeat. */
function handleTick(node: RaftNode, { random }: Tick): void {
  node.electionTimeoutMs = node.options.electionTimeoutMs * (1 + random);
  node.emittedTimer = null; // The timer fired, possibly early, so it must always be set again.
  if (node.role.kind === 'leader') tickLeader(node, node.role);
  else if (node.now >= node.electionDeadline) startPreVote(node);
}

/** Releases the messages that waited for this disk write. The node's own vote and entries now count toward a quorum. */
function handlePersisted(node: RaftNode, sequence: number): void {
  const { sends, snapshot } = node.durability.acknowledge(sequence);
  node.effects.push(...sends);
  if (snapshot !== null) handleSnapshotDurable(node, snapshot);
  tallyVotes(node);
  if (node.role.kind === 'leader') advanceCommit(node, node.role);
}

/** Runs after every input. */
function finishStep(node: RaftNode): void {
  applyCommitted(node);
  const persist = node.durability.flush(node, node.log, node.now);
  if (persist !== null) node.effects.unshift(persist);
  emitRoleChange(node);
  emitTimerChange(node);
}

function emitRoleChange(node: RaftNode): void {
  const { term, leader, emittedRole: previous } = node;
  const role = node.role.kind;
  if (previous?.role === role && previous.term === term && previous.leader === leader) return;
  node.emittedRole = { kind: 'role-changed', role, term, leader };
  node.effects.push(node.emittedRole);
}

function emitTimerChange(node: RaftNode): void {
  const { role } = node;
  const deadline =
    role.kind === 'leader' ? computeLeaderDeadline(node, role) : node.electionDeadline;
  if (deadline === node.emittedTimer) return;
  node.emittedTimer = deadline;
  node.effects.push({ kind: 'set-timer', at: deadline });
}
