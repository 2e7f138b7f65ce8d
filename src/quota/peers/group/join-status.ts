/** Tells operators why a voter with an empty or wrong data directory does not vote, and what to do about it. */

import type { MonotonicMs } from '../../../core/time.ts';
import type { ClusterBootstrap, RejoinObstacle } from '../../raft/cluster-bootstrap.ts';
import type { NodeId } from '../../raft/log-entry.ts';
import { formatVoterList } from '../discovery/voter-list.ts';
import { RESET_GROUP_ADVICE } from '../storage/storage-error.ts';
import type { GroupEvent } from './group-options.ts';

/** Every join passes through brief waits, so a reason is logged only once it has lasted this long. */
const LOG_DELAY_MS = 3000;

const WRONG_VOLUME_ADVICE = 'See docs/guides/global-quotas.md#recover-from-a-wrong-volume';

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

  /** Set from the moment that a peer proves the loss of this voter's disk until the voter is back, and while the voter refuses its directory. */
  get failure(): Error | null {
    if (this.#bootstrap.membership === 'new') return this.#lostDisk;
    const reason = this.whyWaiting;
    return reason === null ? null : new Error(reason);
  }

  /** Null while the voter participates. */
  get whyWaiting(): string | null {
    const bootstrap = this.#bootstrap;
    if (bootstrap.membership !== 'new') return describeRefusal(bootstrap);
    if (bootstrap.existingMember === null) return NOT_JOINED;
    const obstacle = bootstrap.findRejoinObstacle(this.#disconnected);
    return `the quota voter has not rejoined: its data directory is empty, and ${describeObstacle(obstacle)}`;
  }

  /** Emits an event for each change. `disconnected` lists the voters that do not respond now. */
  update(now: MonotonicMs, disconnected: readonly NodeId[]): void {
    this.#disconnected = disconnected;
    const { existingMember, membership } = this.#bootstrap;
    if (existingMember !== null && this.#lostDisk === null) {
      this.#lostDisk = new Error(
        `this voter's data directory is empty, but '${existingMember}' has voted in this group before`,
      );
      this.#onEvent({ kind: 'disk-lost', error: this.#lostDisk });
    } else if (existingMember === null && this.#lostDisk !== null) {
      this.#lostDisk = null;
      // Otherwise, the group is being reset.
      if (membership === 'member') this.#onEvent({ kind: 'voter-rejoined' });
    }
    const reason = this.whyWaiting;
    if (reason !== this.#lastReason) this.#logAt = now + LOG_DELAY_MS;
    this.#lastReason = reason;
    if (reason === null || now < this.#logAt) return;
    this.#logAt = Infinity;
    if (membership === 'new') this.#onEvent({ kind: 'voter-waiting', reason });
    else this.#onEvent({ kind: 'directory-refused', error: new Error(reason) });
  }
}

function describeRefusal({ refusal, identity }: ClusterBootstrap): string | null {
  if (refusal === null) return null;
  const cause =
    refusal.kind === 'superseded'
      ? 'the voter has since rejoined with another directory, so this one lacks votes and usage. Attach the newer volume, or start the voter with an empty directory'
      : `the directory belongs to group ${identity.current.id}, and those of ${formatVoterList(refusal.peers)} do not. Give all voters the volumes of one group, or start this voter with an empty directory to join the others`;
  return `the quota voter refuses its data directory: ${cause}. ${WRONG_VOLUME_ADVICE}`;
}

function describeObstacle(obstacle: RejoinObstacle | null): string {
  if (obstacle === null) {
    return "it is waiting for the leader's snapshot. If this lasts, check that the other voters have a leader and can reach this voter";
  }
  const peers = formatVoterList(obstacle.peers);
  switch (obstacle.kind) {
    case 'unreachable':
      return `it needs a response from every other voter. Start or reconnect ${peers}`;
    case 'wrong-directory':
      return `another voter has a directory that is superseded or belongs to another group. Check ${peers}. ${WRONG_VOLUME_ADVICE}`;
    case 'majority-lost':
      return `a majority has lost its data (also ${peers}). Reattach the original volumes, never backups, or ${RESET_GROUP_ADVICE}`;
  }
}
