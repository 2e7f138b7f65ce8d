/**
 * Checks Raft's safety properties after every step (Raft thesis, figure 3.2). The checks rely on logs and on what nodes
 * send, persist and apply.
 */
import type { Effect } from '../../../../src/quota/raft/effect.ts';
import type { Input } from '../../../../src/quota/raft/input.ts';
import type { LogIndex, NodeId, RaftEntry, Term } from '../../../../src/quota/raft/log-entry.ts';
import type { Message } from '../../../../src/quota/raft/message.ts';
import type { RaftNode } from '../../../../src/quota/raft/raft-node.ts';
import { ELECTION_MS, type Host, type Observer } from './test-cluster.ts';

export class InvariantError extends Error {}

interface CommittedEntry {
  readonly entry: RaftEntry;
  /** The term of the leader that committed it. */
  readonly leaderTerm: Term;
}

/** A node's state after its previous step. */
interface ObservedState {
  readonly incarnation: number;
  readonly term: Term;
  readonly commit: LogIndex;
  readonly applied: LogIndex;
  /** Null unless the node was the leader. */
  readonly leaderLog: readonly RaftEntry[] | null;
}

export class Invariants implements Observer {
  hosts: ReadonlyMap<NodeId, Host> = new Map();
  now: () => number = () => 0;
  readonly #leaders = new Map<Term, NodeId>();
  readonly #votes = new Map<string, NodeId>();
  readonly #committed = new Map<LogIndex, CommittedEntry>();
  readonly #applied = new Map<LogIndex, RaftEntry>();
  readonly #observed = new Map<NodeId, ObservedState>();
  readonly #diskTerms = new Map<NodeId, Term>();
  /** When each leader last received a reply from each follower in its term. */
  readonly #repliedAt = new Map<string, number>();
  #highest: CommittedEntry | null = null;

  /** Lets tests verify that a run made progress. */
  get committedCount(): number {
    return this.#committed.size;
  }

  beforeInput(host: Host, input: Input): void {
    if (input.kind !== 'message') return;
    const { from, term, body } = input.message;
    if (body.kind === 'append-reply' || body.kind === 'snapshot-reply') {
      this.#repliedAt.set(`${host.id} ${term} ${from}`, this.now());
    }
  }

  afterStep(host: Host, input: Input, effects: readonly Effect[]): void {
    const { node } = host;
    if (node === null) return;
    this.#checkElectionSafety(node);
    this.#recordCommitted(node);
    for (const effect of effects) {
      if (effect.kind === 'send') this.#checkSent(host, effect.message);
      else if (effect.kind === 'apply')
        for (const entry of effect.entries) this.#checkApplied(entry);
    }
    this.#checkMonotonic(host, node);
    this.#checkLogMatching(node);
    this.#checkCompleteness(node);
    this.#checkDurable();
    if (input.kind === 'tick') this.#checkQuorum(node);
  }

  /** A term has at most one leader. */
  #checkElectionSafety({ role, term, id }: RaftNode): void {
    if (role.kind !== 'leader') return;
    const known = this.#leaders.get(term) ?? id;
    if (known !== id) fail('election safety', `${known} and ${id} lead term ${term}`);
    this.#leaders.set(term, id);
  }

  #recordCommitted({ role, term, commit, log }: RaftNode): void {
    if (role.kind !== 'leader') return;
    for (let index = (this.#highest?.entry.index ?? 0) + 1; index <= commit; index++) {
      const entry = log.at(index);
      if (entry === null) continue;
      this.#highest = { entry, leaderTerm: term };
      this.#committed.set(index, this.#highest);
    }
  }

  /** A node votes once per term, and sends votes and acknowledgments only once they are durable. */
  #checkSent({ disk }: Host, { from, to, term, body }: Message): void {
    const vote = body.kind === 'vote' ? from : to;
    if (body.kind === 'vote' || (body.kind === 'vote-reply' && body.isGranted)) {
      const key = `${from} ${term}`;
      const known = this.#votes.get(key) ?? vote;
      if (known !== vote) fail('one vote', `${from} votes for ${known} and ${vote} in ${term}`);
      this.#votes.set(key, vote);
      const isOnDisk = disk.term > term || (disk.term === term && disk.vote === vote);
      if (!isOnDisk) fail('durable before sent', `${from} sent a vote that is not durable`);
    }
    if (body.kind === 'append-reply' && body.isMatch && disk.lastIndex < body.match) {
      fail(
        'durable before sent',
        `${from} acknowledged index ${body.match}, but its disk ends at ${disk.lastIndex}`,
      );
    }
  }

  /** State Machine Safety: every node applies the same committed entry at an index. */
  #checkApplied(entry: RaftEntry): void {
    const known = this.#applied.get(entry.index) ?? entry;
    if (!isEqual(known, entry))
      fail('state machine safety', `index ${entry.index} has two entries`);
    this.#applied.set(entry.index, entry);
    if (entry.index > (this.#highest?.entry.index ?? 0)) {
      fail('applied is committed', `entry ${entry.index} was applied before it was committed`);
    }
  }

  /** Terms and indexes never decrease, and a leader only appends to its log. */
  #checkMonotonic({ id, disk, incarnation }: Host, node: RaftNode): void {
    const { term, commit, applied, log, role } = node;
    const before = this.#observed.get(id);
    if (before?.incarnation === incarnation) {
      if (term < before.term || commit < before.commit || applied < before.applied) {
        fail('monotonicity', `the term, commit index or applied index of node ${id} decreased`);
      }
      const isLeading = role.kind === 'leader' && term === before.term;
      for (const entry of (isLeading ? before.leaderLog : null) ?? []) {
        const isChanged = entry.index > log.base.index && log.at(entry.index) !== entry;
        if (isChanged)
          fail('leader append-only', `${id} changed entry ${entry.index} of its own log`);
      }
    }
    if (disk.term < (this.#diskTerms.get(id) ?? 0))
      fail('monotonicity', `the persisted term of node ${id} decreased`);
    this.#diskTerms.set(id, disk.term);
    const leaderLog = role.kind === 'leader' ? log.slice(log.base.index + 1, log.last.index) : null;
    this.#observed.set(id, { incarnation, term, commit, applied, leaderLog });
  }

  /** Logs that match at an index match at all earlier ones. */
  #checkLogMatching(node: RaftNode): void {
    for (const { node: other } of this.hosts.values()) {
      if (other === null || other === node) continue;
      const from = Math.max(node.log.base.index, other.log.base.index) + 1;
      let hasMatched = false;
      for (let i = Math.min(node.log.last.index, other.log.last.index); i >= from; i--) {
        const [a, b] = [node.log.at(i), other.log.at(i)];
        if (a === null || b === null) continue;
        if (hasMatched ? !isEqual(a, b) : a.term === b.term && !isEqual(a, b)) {
          fail('log matching', `${node.id} and ${other.id} differ at ${i}`);
        }
        hasMatched ||= a.term === b.term;
      }
    }
  }

  /** A leader has every entry committed in earlier terms. */
  #checkCompleteness({ id, role, term, log }: RaftNode): void {
    if (role.kind !== 'leader') return;
    for (const { entry, leaderTerm } of this.#committed.values()) {
      if (leaderTerm >= term || entry.index <= log.base.index) continue;
      const local = log.at(entry.index);
      if (local === null || !isEqual(local, entry)) {
        fail('leader completeness', `${id} of term ${term} lacks committed entry ${entry.index}`);
      }
    }
  }

  /** Committed entries are on a quorum of disks, counting nodes that are down. */
  #checkDurable(): void {
    if (this.#highest === null) return;
    const { entry } = this.#highest;
    const holders = [...this.hosts.values()].filter(({ disk }) => disk.hasEntry(entry)).length;
    if (holders <= this.hosts.size / 2) {
      fail('committed is durable', `${entry.index} is on ${holders} disks of ${this.hosts.size}`);
    }
  }

  /** A leader was elected, or received replies from a quorum, within the last election timeout. */
  #checkQuorum({ id, role, term, peers, quorum }: RaftNode): void {
    if (role.kind !== 'leader') return;
    const since = this.now() - ELECTION_MS;
    const responsive = peers.filter(
      (peer) => (this.#repliedAt.get(`${id} ${term} ${peer}`) ?? role.electedAt) >= since,
    );
    if (responsive.length + 1 < quorum) fail('leader has a quorum', `${id} leads without a quorum`);
  }
}

function isEqual(a: RaftEntry, b: RaftEntry): boolean {
  if (a.index !== b.index || a.term !== b.term) return false;
  if (a.payload === b.payload) return true;
  if (a.payload === null || b.payload === null || a.payload.length !== b.payload.length)
    return false;
  return a.payload.every((byte, i) => byte === b.payload?.[i]);
}

function fail(invariant: string, details: string): never {
  throw new InvariantError(`${invariant}: ${details}`);
}
