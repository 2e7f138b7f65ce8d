/**
 * A leader numbers its heartbeat rounds. Every append carries the latest number and every reply echoes it. A reply for
 * round r proves that its sender followed this leader after r started. A quorum of replies therefore *confirms* the
 * round (Raft thesis, 6.2 and 6.4). Confirmation proves that this node was the leader when the round *started*, not
 * when the replies arrived.
 */
import type { MonotonicMs } from '../../core/time.ts';
import type { NodeId } from './log-entry.ts';

/**
 * The number of rounds that are remembered. A leader without a quorum steps down after 10 rounds, so this
 * is ample. Forgetting a round is safe: its replies just confirm nothing.
 */
const ROUNDS_MAX = 256;
/** The number of rounds in one election timeout. A peer that missed that many in a row is considered down. */
const RECENT_ROUNDS = 10;

export class HeartbeatRounds {
  readonly #quorum: number;
  /** The latest round that each peer acknowledged. */
  readonly #acked = new Map<NodeId, number>();
  /** Oldest first. */
  readonly #started: { readonly round: number; readonly startedAt: MonotonicMs }[] = [];
  #latest = 0;
  #confirmedAt: MonotonicMs | null = null;

  /** `quorum` includes the leader. */
  constructor(quorum: number) {
    this.#quorum = quorum;
  }

  get latest(): number {
    return this.#latest;
  }

  /** The start time of the latest round acknowledged by a quorum, or null. */
  get confirmedAt(): MonotonicMs | null {
    return this.#confirmedAt;
  }

  start(now: MonotonicMs): number {
    this.#started.push({ round: ++this.#latest, startedAt: now });
    if (this.#started.length > ROUNDS_MAX) this.#started.shift();
    this.#confirm();
    return this.#latest;
  }

  recordAck(peer: NodeId, round: number): void {
    if (round > this.#latest || round <= (this.#acked.get(peer) ?? 0)) return;
    this.#acked.set(peer, round);
    this.#confirm();
  }

  hasAcked(peer: NodeId): boolean {
    return (this.#acked.get(peer) ?? 0) > 0;
  }

  hasAckedRecently(peer: NodeId): boolean {
    const acked = this.#acked.get(peer) ?? 0;
    return acked > 0 && acked >= this.#latest - RECENT_ROUNDS;
  }

  #confirm(): void {
    const rounds = [this.#latest, ...this.#acked.values()].sort((a, b) => b - a);
    const confirmed = rounds[this.#quorum - 1] ?? 0;
    const confirmedRound = this.#started.findLast(({ round }) => round <= confirmed);
    if (confirmedRound) this.#confirmedAt = confirmedRound.startedAt;
  }
}
