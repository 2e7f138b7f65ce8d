/**
 * Decides when voters may bootstrap a new Raft group or rejoin one. An empty disk belongs either to a new voter or to
 * one that lost its vote and log. A voter that lost them could vote twice and elect a leader that lacks committed
 * entries. Only the other voters can tell the two cases apart:
 *
 *   new ──all others are new or founders──▶ founder ──all others are founders──▶ member
 *    └───a peer is a member, and the leader's snapshot is on disk (rejoin.ts)─────▲
 *
 * A founder has persisted term 1. The first election is in term 2, and starts only after every voter has become a
 * founder. A voter that is new after that election must therefore have lost its disk.
 */
import type { Persist } from './effect.ts';
import type { NodeId, Term } from './log-entry.ts';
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

/** What a voter tells the others in a probe response. */
export interface PeerReport {
  readonly standing: Standing;
  /** Null from a version that cannot restore a lost disk. */
  readonly term: Term | null;
}

/** Why a voter that lost its disk cannot rejoin yet, and the peers that are the cause. */
export interface RejoinObstacle {
  readonly kind: 'majority-lost' | 'unreachable' | 'old-version';
  readonly peers: readonly NodeId[];
}

/**
 * A term starts only once a majority has reached the previous one. The lost disk was therefore at most one term ahead
 * of the highest term that the peers report, and the term after that is unused.
 */
const REJOIN_TERM_GAP = 2;

export class ClusterBootstrap {
  readonly #peers: readonly NodeId[];
  readonly #reports = new Map<NodeId, PeerReport>();
  #standing: Standing;
  #rejoinTerm: Term | null = null;
  /** Once the caller may be writing BOOTSTRAP_PERSIST, the voter must not rejoin as well. */
  #isFounding = false;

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
      (peer) => (this.#reports.get(peer)?.standing ?? 'member') !== 'member',
    );
    return this.#standing === 'new' && arePeersNew;
  }

  get canCampaign(): boolean {
    if (this.#standing !== 'founder') return this.#standing === 'member';
    const standings = this.#peers.map((peer) => this.#reports.get(peer)?.standing ?? 'new');
    return standings.includes('member') || !standings.includes('new');
  }

  /**
   * If this voter is new, returns a peer that is already a member. Such a peer proves that this voter lost its disk.
   */
  get existingMember(): NodeId | null {
    if (this.#standing !== 'new') return null;
    return this.#peers.find((peer) => this.#reports.get(peer)?.standing === 'member') ?? null;
  }

  /** The lowest term in which this voter may participate again. Null unless it is rejoining. */
  get rejoinTerm(): Term | null {
    return this.#standing === 'new' && !this.#isFounding ? this.#rejoinTerm : null;
  }

  /** `disconnected` lists peers whose reports may be outdated. */
  findRejoinObstacle(disconnected: readonly NodeId[] = []): RejoinObstacle | null {
    const unreachable = this.#peers.filter(
      (peer) => !this.#reports.has(peer) || disconnected.includes(peer),
    );
    if (unreachable.length > 0) return { kind: 'unreachable', peers: unreachable };
    const empty = this.#peers.filter((peer) => this.#reports.get(peer)?.standing === 'new');
    if (empty.length * 2 >= this.#peers.length) return { kind: 'majority-lost', peers: empty };
    const old = this.#peers.filter((peer) => this.#reports.get(peer)?.term === null);
    return old.length > 0 ? { kind: 'old-version', peers: old } : null;
  }

  /** `report` must come from a response to this process, not to an earlier run of this voter. */
  recordPeer(peer: NodeId, report: PeerReport): void {
    this.#reports.set(peer, report);
    this.#isFounding ||= this.canBootstrap;
    if (this.existingMember === null || this.findRejoinObstacle() !== null) return;
    const terms = [...this.#reports.values()].map(({ term }) => term ?? 0);
    // The term is chosen once, or the elections that it causes would keep raising it.
    this.#rejoinTerm ??= Math.max(...terms) + REJOIN_TERM_GAP;
  }

  becomeFounder(): void {
    this.#standing = 'founder';
  }

  /** Call after each Raft step. A term above 1 means that elections have started. A durable snapshot ends a rejoin. */
  recordProgress(term: Term, hasSnapshot: boolean): void {
    const hasSeenElection = this.#standing === 'founder' && term > BOOTSTRAP_PERSIST.term;
    if (hasSeenElection || hasSnapshot) this.#standing = 'member';
  }
}
