/**
 * A leader's replication state for one follower (Raft thesis, 3.5 and 10.2.2).
 *
 *   probe      the follower's last index is unknown: one append at a time until one matches
 *   replicate  the logs match: appends are pipelined, up to the in-flight limit
 *   snapshot   the follower needs compacted entries: one snapshot chunk at a time
 */
import type { LogIndex, NodeId } from './log-entry.ts';
import type { Snapshot } from './snapshot.ts';

export type ProgressState =
  /** `isWaiting` means a probe is in flight. If it is lost, a heartbeat reply triggers the next probe. */
  | { readonly kind: 'probe'; isWaiting: boolean }
  /** `inFlight` has the last index of each unacknowledged append, oldest first. */
  | { readonly kind: 'replicate'; inFlight: LogIndex[] }
  /** The transfer finishes with this snapshot even if the leader creates a newer one. */
  | { readonly kind: 'snapshot'; readonly snapshot: Snapshot; offset: number };

export class FollowerProgress {
  readonly peer: NodeId;
  /** The highest index known to be durable on the follower. Decreases only if its disk turns out to be outdated. */
  match: LogIndex = 0;
  /** The leader's heartbeat round when `match` last grew. Appends of later rounds reach a follower that has `match`. */
  matchRound = 0;
  /** The next index to send. Always greater than `match`. */
  next: LogIndex;
  state: ProgressState = { kind: 'probe', isWaiting: false };

  constructor(peer: NodeId, next: LogIndex) {
    this.peer = peer;
    this.next = next;
  }

  /** Restarts probing at `next`, but never at or below `match`. */
  probeFrom(next: LogIndex, isWaiting = false): void {
    this.next = Math.max(next, this.match + 1);
    this.state = { kind: 'probe', isWaiting };
  }

  /** The follower restarted: in-flight appends are lost, but acknowledged entries are not. */
  recordRestart(): void {
    this.probeFrom(this.state.kind === 'replicate' ? this.match + 1 : this.next);
  }

  canSendEntries(inFlightMax: number): boolean {
    switch (this.state.kind) {
      case 'probe':
        return !this.state.isWaiting;
      case 'replicate':
        return this.state.inFlight.length < inFlightMax;
      case 'snapshot':
        return false;
    }
  }

  /** Records an append whose entries end at `last`. */
  recordSent(last: LogIndex): void {
    if (this.state.kind === 'probe') this.state.isWaiting = true;
    else if (this.state.kind === 'replicate') {
      this.state.inFlight.push(last);
      this.next = last + 1;
    }
  }

  /** Records an acknowledgment up to `match`, which ends probing and frees in-flight capacity. */
  recordMatch(match: LogIndex): void {
    this.match = Math.max(this.match, match);
    this.next = Math.max(this.next, this.match + 1);
    const { state } = this;
    if (state.kind === 'snapshot' && this.match < state.snapshot.meta.index) return;
    const inFlight = state.kind === 'replicate' ? state.inFlight : [];
    this.state = { kind: 'replicate', inFlight: inFlight.filter((last) => last > this.match) };
  }

  /**
   * Whether the follower's rejection is current, not a delayed reply. `prevIndex` is the index just before the rejected
   * entries.
   */
  isCurrentRejection(prevIndex: LogIndex): boolean {
    if (this.state.kind === 'snapshot' || prevIndex <= this.match) return false;
    return this.state.kind === 'probe' ? prevIndex === this.next - 1 : prevIndex < this.next;
  }
}
