/**
 * Decides when voters may bootstrap a new Raft group. An empty disk belongs either to a new voter or to one that lost
 * its vote and log. A voter that lost them could vote twice and elect a leader that lacks committed entries. Only the
 * other voters can tell the two cases apart:
 *
 *   new ──all others are new or founders──▶ founder ──all others are founders──▶ member
 *
 * A founder has persisted term 1. The first election is in term 2, and starts only after every voter has become a
 * founder. A voter that is new after that election must therefore have lost its disk.
 */
import type { Persist } from './effect.ts';
import type { NodeId } from './log-entry.ts';
import { EMPTY_DISK, type RestoredState } from './restored-state.ts';

/**
 * The bootstrap phase, named as in the peer protocol. A `new` voter does not participate. A `founder` votes, but starts
 * no election while a peer may still be new. A `member` may have voted.
 */
export type Standing = 'new' | 'founder' | 'member';

/** The write that makes a new voter a founder. */
export const BOOTSTRAP_PERSIST: Persist = {
  kind: 'persist',
  sequence: 0,
  term: 1,
  vote: null,
  snapshot: null,
  truncateFrom: null,
  entries: [],
};
/** The disk state after that write. */
export const BOOTSTRAPPED_STATE: RestoredState = { ...EMPTY_DISK, term: BOOTSTRAP_PERSIST.term };

export class ClusterBootstrap {
  readonly #peers: readonly NodeId[];
  readonly #peerStandings = new Map<NodeId, Standing>();
  #standing: Standing;

  /** `peers` lists the other voters. The second argument is the state restored at startup. */
  constructor(peers: readonly NodeId[], { term, vote, snapshot, entries }: RestoredState) {
    this.#peers = peers;
    const isEmpty = vote === null && snapshot === null && entries.length === 0;
    const isFounder = isEmpty && term <= BOOTSTRAP_PERSIST.term;
    if (peers.length === 0 || !isFounder) this.#standing = 'member';
    else this.#standing = term === 0 ? 'new' : 'founder';
  }

  get standing(): Standing {
    return this.#standing;
  }

  /** True once every peer is new or a founder. The caller then writes BOOTSTRAP_PERSIST and calls `becomeFounder`. */
  get canBootstrap(): boolean {
    const arePeersNew = this.#peers.every(
      (peer) => (this.#peerStandings.get(peer) ?? 'member') !== 'member',
    );
    return this.#standing === 'new' && arePeersNew;
  }

  get canCampaign(): boolean {
    if (this.#standing !== 'founder') return this.#standing === 'member';
    const standings = this.#peers.map((peer) => this.#peerStandings.get(peer) ?? 'new');
    return standings.includes('member') || !standings.includes('new');
  }

  /**
   * If this voter is new, returns a peer that is already a member. Such a peer proves that this voter lost its disk.
   */
  get existingMember(): NodeId | null {
    if (this.#standing !== 'new') return null;
    return this.#peers.find((peer) => this.#peerStandings.get(peer) === 'member') ?? null;
  }

  /** `standing` must come from a response to this process, not to an earlier run of this voter. */
  recordPeerStanding(peer: NodeId, standing: Standing): void {
    this.#peerStandings.set(peer, standing);
  }

  becomeFounder(): void {
    this.#standing = 'founder';
  }

  /** A term above 1 means that elections have started. */
  recordTerm(term: number): void {
    if (this.#standing === 'founder' && term > BOOTSTRAP_PERSIST.term) this.#standing = 'member';
  }
}
