/**
 * Filters messages to force figure 3.7 of the Raft thesis, where an old-term entry on a majority is overwritten:
 *
 *   1. The leader is isolated with new entries until a successor is elected.
 *   2. The successor is isolated with its first entry, and the old leader is reelected.
 *   3. The old leader replicates only its old entries and is isolated again.
 *   4. The successor returns with a later last term than the others.
 */
import type { NodeId } from '../../src/quota/raft/log-entry.ts';
import type { Message } from '../../src/quota/raft/message.ts';

/** Long enough to replicate and acknowledge the old entries. */
const REPLICATION_MS = 500;

export class OldTerms {
  readonly #old: NodeId;
  readonly #term: number;
  #successor: NodeId | null = null;
  #isSuccessorIsolated = false;
  #reelectedAt = Infinity;

  /** `old` is the leader of `term`. */
  constructor(old: NodeId, term: number) {
    this.#old = old;
    this.#term = term;
  }

  /** Returns the message to deliver, or null to drop it. Must be called in send order. */
  filter(message: Message, now: number): Message | null {
    this.#observe(message, now);
    const { from, to, term, body } = message;
    const isolated = this.#isSuccessorIsolated ? this.#successor : this.#old;
    if (from === isolated || to === isolated) return null;
    if (from !== this.#old || body.kind !== 'append') return message;
    // Strips the entries of the current term.
    const entries = body.entries.filter((entry) => entry.term < term);
    return { ...message, body: { ...body, entries } };
  }

  #observe({ from, term, body }: Message, now: number): void {
    const isLeading = body.kind === 'append' && term > this.#term;
    if (this.#successor === null && isLeading && from !== this.#old) {
      this.#successor = from;
      this.#isSuccessorIsolated = true;
    } else if (isLeading && from === this.#old)
      this.#reelectedAt = Math.min(this.#reelectedAt, now);
    if (now > this.#reelectedAt + REPLICATION_MS) this.#isSuccessorIsolated = false;
  }
}
