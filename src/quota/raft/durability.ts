/**
 * Enforces fsync before send (Raft thesis, 3.8). A *persist* is one numbered write and fsync. At most one is in flight,
 * and changes made in the meantime are batched into the next.
 *
 *   change recorded ─▶ dirty ─flush()─▶ in flight ─acknowledge()─▶ durable, held messages released
 *
 * A message that reveals this node's term, vote or log is held until all earlier changes are durable. Only a leader's
 * appends are sent immediately (10.2.1), because they do not imply that the entries are on the leader's disk.
 */
import type { MonotonicMs } from '../../core/time.ts';
import type { Persist, Send } from './effect.ts';
import type { LogIndex, NodeId, Term } from './log-entry.ts';
import type { RaftLog } from './raft-log.ts';
import type { Snapshot } from './snapshot.ts';

/** Changes for the next persist. */
interface DirtyState {
  readonly truncateFrom: LogIndex | null;
  /** The first index to write, or null if no entries were appended. */
  readonly appendFrom: LogIndex | null;
  readonly snapshot: Snapshot | null;
}

interface InFlightPersist {
  readonly sequence: number;
  readonly startedAt: MonotonicMs;
  readonly snapshot: Snapshot | null;
  /** The last index being written. Lowered if the log is truncated meanwhile. */
  lastIndex: LogIndex;
}

/** A change to only the term and vote (Raft's hard state). Every persist includes both. */
const HARD_STATE_ONLY: DirtyState = { truncateFrom: null, appendFrom: null, snapshot: null };

export class Durability {
  readonly #heldMax: number;
  #dirty: DirtyState | null = null;
  #inFlight: InFlightPersist | null = null;
  #sequence = 0;
  #durableIndex: LogIndex;
  #held: { readonly after: number; readonly send: Send }[] = [];

  /** `durableIndex` is the last index of the restored log. */
  constructor(durableIndex: LogIndex, heldMax: number) {
    this.#durableIndex = durableIndex;
    this.#heldMax = heldMax;
  }

  /** The highest index on disk. A node may not acknowledge or apply later entries, or count them toward a quorum. */
  get durableIndex(): LogIndex {
    return this.#durableIndex;
  }

  /** When the in-flight persist started, or null if there is none. */
  get persistStartedAt(): MonotonicMs | null {
    return this.#inFlight?.startedAt ?? null;
  }

  get heldCount(): number {
    return this.#held.length;
  }

  /** The sequence number of the persist that makes all changes so far durable. */
  get pendingSequence(): number {
    return this.#dirty === null ? this.#sequence : this.#sequence + 1;
  }

  isDurable(sequence: number): boolean {
    return sequence < (this.#inFlight?.sequence ?? this.#sequence + 1);
  }

  recordHardState(): void {
    this.#dirty ??= HARD_STATE_ONLY;
  }

  recordAppend(from: LogIndex): void {
    const dirty = this.#dirty ?? HARD_STATE_ONLY;
    this.#dirty = { ...dirty, appendFrom: Math.min(dirty.appendFrom ?? from, from) };
  }

  /** Truncated entries no longer count as durable or in flight. */
  recordTruncation(from: LogIndex): void {
    const dirty = this.#dirty ?? HARD_STATE_ONLY;
    this.#dirty = { ...dirty, truncateFrom: Math.min(dirty.truncateFrom ?? from, from) };
    this.#durableIndex = Math.min(this.#durableIndex, from - 1);
    if (this.#inFlight) this.#inFlight.lastIndex = Math.min(this.#inFlight.lastIndex, from - 1);
  }

  recordSnapshot(snapshot: Snapshot): void {
    this.#dirty = { ...(this.#dirty ?? HARD_STATE_ONLY), snapshot };
  }

  /**
   * Holds `send` until all changes so far are durable. Returns false if it can be sent now. If too many messages are
   * held, drops `send`, which Raft tolerates.
   */
  hold(send: Send): boolean {
    if (this.isDurable(this.pendingSequence)) return false;
    if (this.#held.length < this.#heldMax) this.#held.push({ after: this.pendingSequence, send });
    return true;
  }

  /** Called on a new term, because a held reply may acknowledge entries that the new leader overwrites. */
  dropHeld(): void {
    this.#held = [];
  }

  /** Returns the next persist, or null if one is in flight or nothing changed. */
  flush(
    hardState: { term: Term; vote: NodeId | null },
    log: RaftLog,
    now: MonotonicMs,
  ): Persist | null {
    const dirty = this.#dirty;
    if (dirty === null || this.#inFlight !== null) return null;
    this.#dirty = null;
    const sequence = ++this.#sequence;
    const { truncateFrom, appendFrom, snapshot } = dirty;
    const { index } = log.last;
    this.#inFlight = { sequence, startedAt: now, snapshot, lastIndex: index };
    const entries = appendFrom === null ? [] : log.slice(appendFrom, index);
    const { term, vote } = hardState;
    return { kind: 'persist', sequence, term, vote, snapshot, truncateFrom, entries };
  }

  /** Completes the in-flight persist. Returns the released messages and the snapshot it wrote, if any. */
  acknowledge(sequence: number): { sends: Send[]; snapshot: Snapshot | null } {
    const inFlight = this.#inFlight;
    if (inFlight === null || sequence !== inFlight.sequence) return { sends: [], snapshot: null };
    this.#inFlight = null;
    this.#durableIndex = Math.max(this.#durableIndex, inFlight.lastIndex);
    const firstStillHeld = this.#held.findIndex(({ after }) => after > sequence);
    const count = firstStillHeld < 0 ? this.#held.length : firstStillHeld;
    const sends = this.#held.splice(0, count).map(({ send }) => send);
    return { sends, snapshot: inFlight.snapshot };
  }
}
