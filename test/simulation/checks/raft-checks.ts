/**
 * Checks the Raft invariants after every step, from what was sent, written and applied. The checks are incremental: log
 * matching, for example, follows from each entry having one payload and one predecessor everywhere.
 */
import type { Effect, Persist } from '../../../src/quota/raft/effect.ts';
import type { Input } from '../../../src/quota/raft/input.ts';
import type { LogIndex, NodeId, RaftEntry, Term } from '../../../src/quota/raft/log-entry.ts';
import type { Message } from '../../../src/quota/raft/message.ts';
import type { RaftNode } from '../../../src/quota/raft/raft-node.ts';
import type { RestoredState } from '../../../src/quota/raft/restored-state.ts';
import { violated } from '../violation.ts';
import { DurableShadow } from './durable-shadow.ts';

/** A voter as the checks see it. */
export interface WatchedVoter {
  readonly isCorrupted?: boolean;
  readonly id: NodeId;
  readonly machine: { readonly moment: { readonly at: number } };
}

interface Committed {
  readonly entry: RaftEntry;
  /** The term of the leader that committed it. */
  readonly by: Term;
}

/** A process's state at its last step. */
interface Seen {
  term: Term;
  commit: LogIndex;
  applied: LogIndex;
  ledTerm: Term;
  last: RaftEntry | null;
  /** Entries by index, including compacted ones. */
  readonly log: Map<LogIndex, RaftEntry>;
}

interface KnownEntry {
  readonly entry: RaftEntry;
  readonly previousTerm: Term;
}

/** Exceeds any term in a run, so index and term pack into one key. */
const TERMS_MAX = 2 ** 20;
const FIRST_ELECTION_TERM = 2;

export class RaftChecks {
  readonly #voters: number;
  readonly #electionMs: number;
  readonly #onCommitted: (entry: RaftEntry) => void;
  readonly #leaders = new Map<Term, NodeId>();
  readonly #votes = new Map<string, NodeId>();
  readonly #committed: Committed[] = [];
  /** Keyed by index and term. */
  readonly #entries = new Map<number, KnownEntry>();
  readonly #seen = new Map<NodeId, Seen>();
  readonly #shadows = new Map<NodeId, DurableShadow>();
  /** What each voter's last nonempty disk held when it was lost. */
  readonly #lostShadows = new Map<NodeId, DurableShadow>();
  readonly #candidates = new Map<NodeId, readonly DurableShadow[]>();
  /** When each voter last received an append from its leader, by its own clock. */
  readonly #leaderContacts = new Map<NodeId, { readonly term: Term; readonly at: number }>();
  /** When each leader last received a reply from each follower, by the leader's clock. */
  readonly #replies = new Map<NodeId, { readonly term: Term; readonly at: Map<NodeId, number> }>();

  constructor(voters: number, electionMs: number, onCommitted: (entry: RaftEntry) => void) {
    this.#voters = voters;
    this.#electionMs = electionMs;
    this.#onCommitted = onCommitted;
  }

  get committedCount(): number {
    return this.#committed.length;
  }

  get terms(): number {
    return this.#leaders.size;
  }

  /** `pendingWrite` was not acknowledged before the crash. */
  crashed({ id }: WatchedVoter, pendingWrite: Persist | null): void {
    const known = this.#candidates.get(id);
    if (known === undefined) this.#candidates.set(id, this.#getShadow(id).afterCrash(pendingWrite));
    this.#seen.delete(id);
    this.#replies.delete(id);
    this.#leaderContacts.delete(id);
  }

  /** Checks that the disk kept every acknowledged write and no partial one. */
  restored({ id, isCorrupted }: WatchedVoter, restored: RestoredState): void {
    const candidates = this.#candidates.get(id) ?? [this.#getShadow(id)];
    this.#candidates.delete(id);
    const differences = candidates.map((candidate) =>
      candidate.findDifference(restored, isCorrupted),
    );
    if (!differences.includes(null)) {
      violated('acknowledged is durable', `${id} restarted with ${differences[0]}`);
    }
    this.#shadows.set(id, DurableShadow.from(restored));
  }

  /** Records a wiped disk. The leader may still count its earlier acknowledgments. */
  lost({ id }: WatchedVoter): void {
    this.#candidates.delete(id);
    if (this.#getShadow(id).term > 0) this.#lostShadows.set(id, this.#getShadow(id));
    // A candidate that no peer has heard of may found the group again. Its own vote died with it.
    const firstVote = `${id} ${FIRST_ELECTION_TERM}`;
    if (this.#votes.get(firstVote) === id) this.#votes.delete(firstVote);
    this.#shadows.set(id, new DurableShadow());
  }

  recordDurable({ id }: WatchedVoter, persist: Persist): void {
    const shadow = this.#getShadow(id);
    if (persist.term < shadow.term) violated('monotone', `the durable term of ${id} decreased`);
    shadow.write(persist);
  }

  before({ id, machine }: WatchedVoter, input: Input): void {
    if (input.kind !== 'message') return;
    const { from, term, body } = input.message;
    if (body.kind !== 'append-reply' && body.kind !== 'snapshot-reply') return;
    if (body.round === 0) return;
    let known = this.#replies.get(id);
    if (known?.term !== term) {
      if ((known?.term ?? 0) > term) return;
      known = { term, at: new Map() };
      this.#replies.set(id, known);
    }
    known.at.set(from, machine.moment.at);
  }

  after(voter: WatchedVoter, node: RaftNode, input: Input, effects: readonly Effect[]): void {
    const seen = this.#getSeen(node);
    this.#checkMonotone(seen, node);
    if (node.role.kind === 'leader') this.#checkLeader(seen, node);
    this.#checkLog(seen, node);
    if (node.commit > seen.commit) this.#checkCommit(node, seen.commit);
    for (const effect of effects) {
      if (effect.kind === 'send') this.#checkSent(effect.message);
      else if (effect.kind === 'apply')
        for (const entry of effect.entries) this.#checkApplied(entry);
    }
    if (this.#lostShadows.size > 0) this.#checkProgress(node);
    if (input.kind === 'tick') this.#checkQuorum(voter, node);
    if (input.kind === 'message') {
      this.#checkLeaderStickiness(voter, input.message, effects);
      const isOfTerm = input.message.term === node.term;
      const isTaken = isOfTerm && !effects.some(({ kind }) => kind === 'dropped');
      if (isTaken && node.leader === input.message.from && input.message.body.kind === 'append') {
        this.#leaderContacts.set(voter.id, { term: node.term, at: voter.machine.moment.at });
      }
    }
    seen.term = node.term;
    seen.commit = node.commit;
    seen.applied = node.applied;
    seen.ledTerm = node.role.kind === 'leader' ? node.term : 0;
  }

  #getShadow(id: NodeId): DurableShadow {
    const known = this.#shadows.get(id);
    if (known !== undefined) return known;
    const shadow = new DurableShadow();
    this.#shadows.set(id, shadow);
    return shadow;
  }

  #getSeen(node: RaftNode): Seen {
    const known = this.#seen.get(node.id);
    if (known !== undefined) return known;
    const seen = { term: 0, commit: 0, applied: 0, ledTerm: 0, last: null, log: new Map() };
    this.#seen.set(node.id, seen);
    return seen;
  }

  #checkMonotone(seen: Seen, { id, term, commit, applied }: RaftNode): void {
    if (term < seen.term || commit < seen.commit || applied < seen.applied) {
      violated('monotone', `the term, commit or applied index of ${id} decreased`);
    }
  }

  /** Checks election safety, leader completeness and leader append-only. */
  #checkLeader(seen: Seen, { id, term, log }: RaftNode): void {
    if (seen.ledTerm === term) {
      const { last } = seen;
      if (last !== null && last.index > log.base.index && log.at(last.index) !== last) {
        violated('leader append-only', `${id} changed its own log at ${last.index}`);
      }
      return;
    }
    const known = this.#leaders.get(term) ?? id;
    if (known !== id) violated('election safety', `${known} and ${id} lead term ${term}`);
    this.#leaders.set(term, id);
    for (let index = log.base.index + 1; index <= this.#committed.length; index += 1) {
      const { entry, by } = this.#committed[index - 1]!;
      if (by < term && log.at(index)?.term !== entry.term) {
        violated('leader completeness', `${id} of term ${term} lacks committed entry ${index}`);
      }
    }
  }

  /** Checks log matching for the new entries, from the end backward. */
  #checkLog(seen: Seen, { id, log }: RaftNode): void {
    const end = log.last.index;
    const last = log.at(end);
    if (last === seen.last && last !== null) return;
    for (let index = end; index > log.base.index; index -= 1) {
      const entry = log.at(index)!;
      if (seen.log.get(index) === entry) break;
      seen.log.set(index, entry);
      const previousTerm = log.positionAt(index - 1)?.term ?? 0;
      const key = index * TERMS_MAX + entry.term;
      const known = this.#entries.get(key);
      if (known === undefined) this.#entries.set(key, { entry, previousTerm });
      else if (known.previousTerm !== previousTerm || !isSamePayload(known.entry, entry)) {
        violated('log matching', `${id} has a conflicting entry ${index} of term ${entry.term}`);
      }
    }
    seen.last = last;
  }

  /** Checks that committed entries never change and are on a quorum of disks. */
  #checkCommit({ id, commit, log, role, term }: RaftNode, before: LogIndex): void {
    for (let index = Math.max(before, log.base.index) + 1; index <= commit; index += 1) {
      const entry = log.at(index);
      const known = this.#committed[index - 1];
      if (entry === null) continue;
      if (known !== undefined) {
        if (known.entry.term !== entry.term || !isSamePayload(known.entry, entry)) {
          violated('state machine safety', `${id} committed a conflicting entry ${index}`);
        }
      } else if (role.kind !== 'leader')
        violated('commit', `${id} committed ${index} without being leader`);
      else this.#commit(entry, term);
    }
  }

  #commit(entry: RaftEntry, by: Term): void {
    const { index, term } = entry;
    if (index !== this.#committed.length + 1) violated('commit', `${index} leaves a gap`);
    let holders = 0;
    for (const [id, shadow] of this.#shadows) {
      // A lost disk counts only until the voter returns, which it must do with the entry.
      const didHold = shadow.term === 0 && this.#lostShadows.get(id)?.holds(index, term) === true;
      if (didHold || shadow.holds(index, term)) holders += 1;
    }
    if (holders * 2 <= this.#voters) {
      violated('committed is durable', `${index} is on ${holders} disks of ${this.#voters}`);
    }
    this.#committed.push({ entry, by });
    this.#onCommitted(entry);
  }

  /** State machine safety: an index has one entry, and it was committed first. */
  #checkApplied(entry: RaftEntry): void {
    const known = this.#committed[entry.index - 1];
    if (known === undefined) violated('applied is committed', `${entry.index} is not committed`);
    else if (known.entry.term !== entry.term || !isSamePayload(known.entry, entry)) {
      violated('state machine safety', `a conflicting entry ${entry.index} was applied`);
    }
  }

  /** Checks that a node votes once per term and sends only durable state. */
  #checkSent({ from, to, term, body }: Message): void {
    const shadow = this.#getShadow(from);
    const promisesNothing =
      body.kind === 'rejoin' || (body.kind === 'snapshot-reply' && body.round === 0);
    if (promisesNothing) return;
    if (body.kind === 'vote-reply' && body.isGranted) this.#checkCaughtUp(from);
    if (term > shadow.term)
      violated('durable before sent', `${from} sent term ${term} before persisting it`);
    if (body.kind === 'vote' || (body.kind === 'vote-reply' && body.isGranted)) {
      const vote = body.kind === 'vote' ? from : to;
      const key = `${from} ${term}`;
      const known = this.#votes.get(key) ?? vote;
      if (known !== vote && !this.#isVoid(from, known, term))
        violated('one vote', `${from} votes for ${known} and ${vote} in ${term}`);
      this.#votes.set(key, vote);
      const isOnDisk = shadow.term > term || (shadow.term === term && shadow.vote === vote);
      if (!isOnDisk) violated('durable before sent', `${from} sent a vote before persisting it`);
    }
    if (body.kind === 'append-reply' && body.isMatch && shadow.last < body.match) {
      violated('durable before sent', `${from} acknowledges ${body.match}, has ${shadow.last}`);
    }
  }

  /** If a voter and its candidate both lose their disks before the first election ends, the group may be founded again. */
  #isVoid(voter: NodeId, candidate: NodeId, term: Term): boolean {
    const areLost = this.#lostShadows.has(voter) && this.#lostShadows.has(candidate);
    return term === FIRST_ELECTION_TERM && areLost && this.#leaders.get(term) !== candidate;
  }

  /** A voter must not vote without the committed entries of its lost disk. */
  #checkCaughtUp(id: NodeId): void {
    const lost = this.#lostShadows.get(id);
    if (lost === undefined) return;
    const entry = this.#committed.findLast((known) =>
      lost.holds(known.entry.index, known.entry.term),
    )?.entry;
    if (entry !== undefined && !this.#getShadow(id).holds(entry.index, entry.term)) {
      violated('vote after catching up', `${id} votes without its lost entry ${entry.index}`);
    }
  }

  /** A leader must not count entries that a follower of its term has lost. */
  #checkProgress({ id, role, term }: RaftNode): void {
    if (role.kind !== 'leader') return;
    for (const { peer, match } of role.followers.values()) {
      const shadow = this.#getShadow(peer);
      if (shadow.term === term && shadow.last < match) {
        violated(
          'no old acknowledgment',
          `${id} counts ${match} for ${peer}, which has ${shadow.last}`,
        );
      }
    }
  }

  /** A follower in recent contact with its leader must not grant a pre-vote. */
  #checkLeaderStickiness(
    { id, machine }: WatchedVoter,
    { body }: Message,
    effects: readonly Effect[],
  ): void {
    if (body.kind !== 'pre-vote') return;
    const contact = this.#leaderContacts.get(id);
    const isInTouch = contact !== undefined && machine.moment.at - contact.at < this.#electionMs;
    if (!isInTouch || contact.term !== this.#seen.get(id)?.term) return;
    const isGranted = effects.some(
      (effect) =>
        effect.kind === 'send' &&
        effect.message.body.kind === 'pre-vote-reply' &&
        effect.message.body.isGranted,
    );
    if (isGranted)
      violated('leader stickiness', `${id} granted a pre-vote while in contact with its leader`);
  }

  /** A leader must have been elected or acknowledged by a quorum within an election timeout. */
  #checkQuorum({ id, machine }: WatchedVoter, { role, term, peers, quorum }: RaftNode): void {
    if (role.kind !== 'leader' || peers.length === 0) return;
    const since = machine.moment.at - this.#electionMs;
    if (role.electedAt >= since) return;
    const replies = this.#replies.get(id);
    let count = 1;
    for (const peer of peers) {
      const at = replies?.term === term ? replies.at.get(peer) : undefined;
      if (at !== undefined && at >= since) count += 1;
    }
    if (count < quorum)
      violated('leader has a quorum', `${id} leads term ${term} without a quorum`);
  }
}

function isSamePayload({ payload: a }: RaftEntry, { payload: b }: RaftEntry): boolean {
  if (a === b) return true;
  if (a === null || b === null || a.length !== b.length) return false;
  for (let i = 0; i < a.length; i += 1) if (a[i] !== b[i]) return false;
  return true;
}
