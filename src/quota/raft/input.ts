/** An event that the caller passes to a Raft node's `step` function. */
import type { LogIndex, NodeId, Term } from './log-entry.ts';
import type { Message } from './message.ts';

export type Input =
  | Received
  | Tick
  | Propose
  /** All disk writes (`persist` effects) up to this sequence number are fsynced. */
  | { readonly kind: 'persisted'; readonly sequence: number }
  | Transfer
  | SnapshotCreated;

export interface Received {
  readonly kind: 'message';
  readonly message: Message;
  /** Set while this voter recovers from a lost disk. See `ClusterBootstrap.rejoinTerm`. */
  readonly rejoinTerm?: Term;
}

/** Must arrive by the deadline in the latest `set-timer` effect. Earlier or extra ticks are harmless. */
export interface Tick {
  readonly kind: 'tick';
  /** Uniform in [0, 1). Selects the next election timeout, from 1 to 2 times `electionTimeoutMs` (Raft thesis, 3.4). */
  readonly random: number;
}

/** Appends all commands or none. Results in an `accepted` or `refused` effect. */
export interface Propose {
  readonly kind: 'propose';
  /** Chosen by the caller to identify the result. */
  readonly id: number;
  readonly payloads: readonly Uint8Array[];
}

/** Transfers leadership, for example before shutdown (3.10). */
export interface Transfer {
  readonly kind: 'transfer';
  readonly id: number;
  /** Null selects the most up-to-date follower. */
  readonly to: NodeId | null;
}

/** The serialized state machine after applying the entry at `index`. */
export interface SnapshotCreated {
  readonly kind: 'snapshot-created';
  readonly index: LogIndex;
  readonly bytes: Uint8Array;
}
