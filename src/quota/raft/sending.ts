/** Message effects: send immediately, send once the state is on disk, or record a dropped message. */
import type { MessageDropReason, Send } from './effect.ts';
import type { NodeId, Term } from './log-entry.ts';
import { MESSAGE_VERSION, type Message, type MessageBody } from './message.ts';
import type { RaftNode } from './raft-node.ts';

/** Only for a leader's messages. They promise nothing about its disk, so they need not wait (Raft thesis, 10.2.1). */
export function sendNow(node: RaftNode, to: NodeId, body: MessageBody): void {
  node.effects.push(buildSend(node, to, body));
}

/**
 * For all messages except a leader's. The message is held until all state changes recorded so far are on disk. Record
 * changes before calling this (Raft thesis, 3.8).
 */
export function sendWhenDurable(node: RaftNode, to: NodeId, body: MessageBody): void {
  const send = buildSend(node, to, body);
  if (!node.durability.hold(send)) node.effects.push(send);
}

/** Only for a rejoining voter, which has no term of its own. The reply must promise nothing. */
export function replyInSenderTerm(
  node: RaftNode,
  { from, term }: Message,
  body: MessageBody,
): void {
  node.effects.push(buildSend(node, from, body, term));
}

function buildSend(node: RaftNode, to: NodeId, body: MessageBody, term: Term = node.term): Send {
  const { id: from, clusterId, incarnation } = node.options;
  const message = { version: MESSAGE_VERSION, clusterId, from, to, incarnation, term, body };
  return { kind: 'send', to, message };
}

export function dropMessage(node: RaftNode, from: NodeId, reason: MessageDropReason): void {
  node.effects.push({ kind: 'dropped', from, reason });
}
