/** Message effects: send immediately, send once the state is on disk, or record a dropped message. */
import type { MessageDropReason, Send } from './effect.ts';
import type { NodeId } from './log-entry.ts';
import { MESSAGE_VERSION, type MessageBody } from './message.ts';
import type { RaftNode } from './raft-node.ts';

/** For a leader's messages, which do not imply that anything is on the leader's disk (Raft thesis, 10.2.1). */
export function sendNow(node: RaftNode, to: NodeId, body: MessageBody): void {
  node.effects.push(buildSend(node, to, body));
}

/**
 * For all messages except a leader's. The message waits for the state changes recorded so far, so record them before
 * calling this (Raft thesis, 3.8).
 */
export function sendWhenDurable(node: RaftNode, to: NodeId, body: MessageBody): void {
  const send = buildSend(node, to, body);
  if (!node.durability.hold(send)) node.effects.push(send);
}

function buildSend(node: RaftNode, to: NodeId, body: MessageBody): Send {
  const { id: from, clusterId, incarnation } = node.options;
  const { term } = node;
  const message = { version: MESSAGE_VERSION, clusterId, from, to, incarnation, term, body };
  return { kind: 'send', to, message };
}

export function dropMessage(node: RaftNode, from: NodeId, reason: MessageDropReason): void {
  node.effects.push({ kind: 'dropped', from, reason });
}
