/**
 * Detects voters whose quota ledgers differ at the same Raft log index, which indicates a bug or disk corruption. It
 * cannot tell which ledger is correct.
 */
import type { LogIndex, NodeId } from '../../raft/log-entry.ts';

/** The ledger's fingerprint after applying all entries up to `index`. */
export interface Checkpoint {
  readonly index: LogIndex;
  readonly fingerprint: string;
}

export class DivergenceDetector {
  /** The last index reported for each voter. Bounded by the voter list. */
  readonly #reportedIndexes = new Map<NodeId, LogIndex>();

  /** Returns true if the voter's ledger differs from the local one. Each voter and index is reported only once. */
  detect(local: Checkpoint | null, from: NodeId, remote: Checkpoint): boolean {
    const { index, fingerprint } = remote;
    if (local?.index !== index || local.fingerprint === fingerprint) return false;
    if (this.#reportedIndexes.get(from) === index) return false;
    this.#reportedIndexes.set(from, index);
    return true;
  }
}
