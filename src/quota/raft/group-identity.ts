/**
 * Keeps a voter from using the wrong data directory. The directory alone cannot show that it is wrong, so every voter
 * stores a GroupRecord and sends it with each probe response and Raft message. A voter ignores messages from another
 * group, and all messages once it has learned that its own directory is superseded.
 */
import type { NodeId, Term } from './log-entry.ts';

export interface GroupRecord {
  /** Random, and new after each reset. Null in an empty directory, and in one that 0.6.0 or earlier opened last. */
  readonly id: string | null;
  /** The term of each voter's latest rejoin. Its earlier directories all have a lower term, and its current one has not. */
  readonly rejoinTerms: Readonly<Record<NodeId, Term>>;
}

export const NO_GROUP: GroupRecord = { id: null, rejoinTerms: {} };

/** Returns 0 if the voter has never rejoined. */
export function getRejoinTerm({ rejoinTerms }: GroupRecord, voter: NodeId): Term {
  return Object.hasOwn(rejoinTerms, voter) ? (rejoinTerms[voter] as Term) : 0;
}

export class GroupIdentity {
  readonly #ownId: NodeId;
  /** The directory's term at startup, or 0 if it was empty. */
  readonly #openedTerm: Term;
  #current: GroupRecord;
  #submitted: GroupRecord;
  #saved: GroupRecord;
  #isSuperseded = false;

  constructor(ownId: NodeId, stored: GroupRecord, openedTerm: Term) {
    this.#ownId = ownId;
    this.#openedTerm = openedTerm;
    // An interrupted founding or rejoin does not bind the directory to its group.
    this.#current = openedTerm === 0 ? NO_GROUP : stored;
    this.#submitted = this.#current;
    this.#saved = this.#current;
  }

  /** Includes changes that are not on disk yet. */
  get current(): GroupRecord {
    return this.#current;
  }

  /** What the peers are told. A rejoining voter relies on the rejoin terms, so they are included only once on disk. */
  get published(): GroupRecord {
    const { id } = this.#current;
    return id === this.#saved.id ? this.#saved : { id, rejoinTerms: {} };
  }

  /** True if this voter has rejoined with another directory since it last used this one. */
  get isSuperseded(): boolean {
    return this.#isSuperseded;
  }

  isOtherGroup({ id }: GroupRecord): boolean {
    return id !== null && this.#current.id !== null && id !== this.#current.id;
  }

  /** Compares a peer's record with this directory, and returns whether the two voters may work together. */
  admit(remote: GroupRecord): boolean {
    if (this.isOtherGroup(remote)) return false;
    const rejoinTerm = getRejoinTerm(remote, this.#ownId);
    this.#isSuperseded ||= this.#openedTerm > 0 && this.#openedTerm < rejoinTerm;
    return !this.#isSuperseded;
  }

  join(id: string | null): void {
    if (id !== this.#current.id) this.#current = { id, rejoinTerms: {} };
  }

  recordRejoin(voter: NodeId, term: Term): void {
    const { id, rejoinTerms } = this.#current;
    if (id === null || term <= getRejoinTerm(this.#current, voter)) return;
    this.#current = { id, rejoinTerms: { ...rejoinTerms, [voter]: term } };
  }

  /** Returns each change once. The caller writes the records in order, and calls `recordSaved` for each. */
  takeUnsaved(): GroupRecord | null {
    if (this.#submitted === this.#current) return null;
    this.#submitted = this.#current;
    return this.#current;
  }

  recordSaved(record: GroupRecord): void {
    this.#saved = record;
  }
}
