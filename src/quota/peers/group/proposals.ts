/**
 * Tracks the leader's Raft proposals, in log order, until each is applied or fails. The Granting class limits how many
 * can be pending.
 */
import type { Accepted } from '../../raft/effect.ts';
import type { LogIndex, RaftEntry, Term } from '../../raft/log-entry.ts';
import type { PeerCounts, ProposalOutcome } from './peer-counts.ts';

interface PendingProposal {
  readonly count: number;
  readonly resolve: (isApplied: boolean) => void;
}

interface AppendedProposal extends PendingProposal {
  readonly lastIndex: LogIndex;
  readonly term: Term;
}

export class Proposals {
  readonly #counts: PeerCounts;
  readonly #awaitingAppend = new Map<number, PendingProposal>();
  #awaitingApply: AppendedProposal[] = [];

  constructor(counts: PeerCounts) {
    this.#counts = counts;
  }

  /** Resolves to true if all of the proposal's `count` commands were applied. */
  add(id: number, count: number): Promise<boolean> {
    return new Promise((resolve) => this.#awaitingAppend.set(id, { count, resolve }));
  }

  onAccepted({ id, index, term }: Accepted): void {
    const proposal = this.#awaitingAppend.get(id);
    if (proposal === undefined) return;
    this.#awaitingAppend.delete(id);
    this.#awaitingApply.push({ ...proposal, lastIndex: index + proposal.count - 1, term });
  }

  onRejected(id: number): void {
    const proposal = this.#awaitingAppend.get(id);
    this.#awaitingAppend.delete(id);
    if (proposal !== undefined) this.#complete(proposal, 'refused');
  }

  onApplied({ index, term }: RaftEntry): void {
    for (let first = this.#awaitingApply[0]; first !== undefined; first = this.#awaitingApply[0]) {
      if (first.lastIndex > index) return;
      this.#awaitingApply.shift();
      this.#complete(first, first.term === term ? 'applied' : 'lost');
    }
  }

  /** Fails all pending proposals after this voter loses leadership. */
  failAll(): void {
    const pending = [...this.#awaitingAppend.values(), ...this.#awaitingApply];
    this.#awaitingAppend.clear();
    this.#awaitingApply = [];
    for (const proposal of pending) this.#complete(proposal, 'refused');
  }

  #complete({ resolve }: PendingProposal, outcome: ProposalOutcome): void {
    this.#counts.proposals[outcome] += 1;
    resolve(outcome === 'applied');
  }
}
