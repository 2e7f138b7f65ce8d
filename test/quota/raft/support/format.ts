/** Formats effects, messages and nodes as transcript lines. */
import type { Effect } from '../../../../src/quota/raft/effect.ts';
import type { NodeId, Position, RaftEntry } from '../../../../src/quota/raft/log-entry.ts';
import type { Message, MessageBody } from '../../../../src/quota/raft/message.ts';
import type { RaftNode } from '../../../../src/quota/raft/raft-node.ts';
import { formatLog } from './test-cluster.ts';

/** Omits timers. With `isQuiet`, also omits messages and disk writes. */
export function formatEffectLines(id: NodeId, effect: Effect, isQuiet: boolean): string[] {
  if (isQuiet && ['send', 'persist', 'compact'].includes(effect.kind)) return [];
  const line = formatEffect(effect);
  return line === null ? [] : [effect.kind === 'send' ? line : `${id} ${line}`];
}

function formatEffect(effect: Effect): string | null {
  switch (effect.kind) {
    case 'persist': {
      const { term, vote, snapshot, truncateFrom, entries } = effect;
      const parts = [`term ${term}`, `vote ${vote ?? '-'}`];
      if (snapshot !== null) parts.push(`snapshot ${formatPosition(snapshot.meta)}`);
      if (truncateFrom !== null) parts.push(`cut from ${truncateFrom}`);
      if (entries.length > 0) parts.push(`add ${formatEntries(entries)}`);
      return `writes ${parts.join(', ')}`;
    }
    case 'send':
      return formatMessage(effect.message);
    case 'apply':
      return `applies ${formatEntries(effect.entries)}`;
    case 'install-snapshot':
      return `installs snapshot ${formatPosition(effect.snapshot.meta)}`;
    case 'take-snapshot':
      return `requests snapshot ${effect.index}`;
    case 'compact':
      return `compacts through ${effect.through}`;
    case 'set-timer':
      return null;
    case 'accepted':
      return `accepts ${effect.index}/${effect.term}`;
    case 'refused':
      return `refuses ${effect.request}: ${effect.reason}, leader ${effect.leader ?? '-'}`;
    case 'dropped':
      return `drops a message of ${effect.from}: ${effect.reason}`;
    case 'role-changed':
      return `is ${effect.role} of term ${effect.term}${formatLeader(effect.role, effect.leader)}`;
  }
}

export function formatMessage({ from, to, term, body }: Message): string {
  return `${from}->${to} t${term} ${body.kind}${formatBody(body)}`;
}

function formatBody(body: MessageBody): string {
  switch (body.kind) {
    case 'pre-vote':
      return ` for term ${body.campaignTerm}, log ends at ${formatPosition(body.last)}`;
    case 'vote':
      return ` log ends at ${formatPosition(body.last)}${body.isTransfer ? ', by transfer' : ''}`;
    case 'pre-vote-reply':
    case 'vote-reply':
      return body.isGranted ? ' yes' : ' no';
    case 'append': {
      const content = body.entries.length === 0 ? 'nothing' : formatEntries(body.entries);
      return ` ${content} after ${formatPosition(body.prev)}, commit ${body.commit}`;
    }
    case 'append-reply': {
      if (body.isMatch) return ` match ${body.match}${body.isFull ? ', full' : ''}`;
      const { index, term } = body.conflict;
      return ` conflict at ${body.prevIndex}: ${term === null ? 'ends' : `term ${term} begins`} at ${index}`;
    }
    case 'snapshot-chunk':
      return ` ${formatPosition(body.snapshot)}, ${body.bytes.length} bytes from ${body.offset} of ${body.snapshot.size}`;
    case 'snapshot-reply':
      return ` ${formatPosition(body.snapshot)}, has ${body.received} bytes`;
    case 'rejoin':
      return ` in term ${body.rejoinTerm}`;
    case 'timeout-now':
      return '';
  }
}

/** Example: `1 leader of term 2: commit 3, applied 3, log 1/1 2/1x 3/2`. */
export function formatNode(id: NodeId, node: RaftNode | null): string {
  if (node === null) return `${id} is down`;
  const { role, term, commit, applied } = node;
  const log = formatLog(node) || '-';
  const summary = `${role.kind} of term ${term}${formatLeader(role.kind, node.leader)}`;
  return `${id} ${summary}: commit ${commit}, applied ${applied}, log ${log}`;
}

function formatLeader(role: string, leader: NodeId | null): string {
  return role === 'follower' && leader !== null ? `, follows ${leader}` : '';
}

function formatEntries(entries: readonly RaftEntry[]): string {
  const formatPayload = ({ payload }: RaftEntry): string =>
    payload === null ? '' : new TextDecoder().decode(payload);
  return entries.map((entry) => `${formatPosition(entry)}${formatPayload(entry)}`).join(' ');
}

function formatPosition({ index, term }: Position): string {
  return `${index}/${term}`;
}
