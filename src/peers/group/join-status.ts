/** Tells operators why a voter with an empty disk does not vote yet, and what to do about it. */
import type { ClusterBootstrap, RejoinObstacle } from '../../core/raft/cluster-bootstrap.ts';
import type { NodeId } from '../../core/raft/log-entry.ts';
import type { MonotonicMs } from '../../core/time.ts';
import { formatVoterList } from '../discovery/voter-list.ts';
import { RESET_GROUP_ADVICE } from '../storage/storage-error.ts';
import type { GroupEvent } from './group-options.ts';

/** Every join passes through brief waits, so a reason is logged only once it has lasted this long. */
const LOG_DELAY_MS = 3000;

export const NOT_JOINED: string =
  'the quota voter has not joined the group: every voter must be running, with the same QUOTA_PEERS';

export class JoinStatus {
  readonly #bootstrap: ClusterBootstrap;
  readonly #onEvent: (event: GroupEvent) => void;
  #lostDisk: Error | null = null;
  #disconnected: readonly NodeId[] = [];
  #lastReason: string | null = null;
  #logAt: MonotonicMs = Infinity;

  constructor(bootstrap: ClusterBootstrap, onEvent: (event: GroupEvent) => void) {
    this.#bootstrap = bootstrap;
    this.#onEvent = onEvent;
  }

  /** Set from the moment that a peer proves the loss of this voter's disk until the voter is back. */
  get lostDisk(): Error | null {
    return this.#bootstrap.standing === 'new' ? this.#lostDisk : null;
  }

  /** Null once the voter has joined. */
  get whyWaiting(): string | null {
    const bootstrap = this.#bootstrap;
    if (bootstrap.standing !== 'new') return null;
    if (bootstrap.existingMember === null) return NOT_JOINED;
    const obstacle = bootstrap.findRejoinObstacle(this.#disconnected);
    return `the quota voter has not rejoined: its data directory is empty, and ${describeObstacle(obstacle)}`;
  }

  /** Emits an event for each change. `disconnected` lists the voters that do not respond now. */
  update(now: MonotonicMs, disconnected: readonly NodeId[]): void {
    this.#disconnected = disconnected;
    const { existingMember, standing } = this.#bootstrap;
    if (existingMember !== null && this.#lostDisk === null) {
      this.#lostDisk = new Error(
        `this voter's data directory is empty, but '${existingMember}' has voted in this group before`,
      );
      this.#onEvent({ kind: 'disk-lost', error: this.#lostDisk });
    } else if (existingMember === null && this.#lostDisk !== null) {
      this.#lostDisk = null;
      // Otherwise, the group is being reset.
      if (standing === 'member') this.#onEvent({ kind: 'voter-rejoined' });
    }
    const reason = this.whyWaiting;
    if (reason !== this.#lastReason) this.#logAt = now + LOG_DELAY_MS;
    this.#lastReason = reason;
    if (reason === null || now < this.#logAt) return;
    this.#logAt = Infinity;
    this.#onEvent({ kind: 'voter-waiting', reason });
  }
}

function describeObstacle(obstacle: RejoinObstacle | null): string {
  if (obstacle === null) {
    return "it is waiting for the leader's snapshot. If this lasts, check that the other voters have a leader and can reach this voter";
  }
  const peers = formatVoterList(obstacle.peers);
  switch (obstacle.kind) {
    case 'unreachable':
      return `it needs a response from every other voter. Start or reconnect ${peers}`;
    case 'old-version':
      return `rejoining needs Weir 0.6.0 or later on every voter. Upgrade ${peers}`;
    case 'majority-lost':
      return `a majority has lost its data (also ${peers}). Reattach the original volumes, never backups, or ${RESET_GROUP_ADVICE}`;
  }
}
