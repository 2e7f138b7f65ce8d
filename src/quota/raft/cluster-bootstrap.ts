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
 *
 * The *first voter*, whose ID sorts first, creates the group's ID, and the others copy it (see GroupIdentity).
 */
import type { MonotonicMs } from '../../core/time.ts';
import type { Persist } from './effect.ts';
import { GroupIdentity, type GroupRecord, getRejoinTerm } from './group-identity.ts';
import type { NodeId, Term } from './log-entry.ts';
import { EMPTY_DISK, type RestoredState } from './restored-state.ts';

/**
 * The bootstrap phase, named as in the peer protocol. A `new` voter does not participate. A `founder` votes, but starts
 * no election while a peer may still be new. A `member` may have voted.
 */
export type Membership = 'new' | 'founder' | 'member';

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
  readonly membership: Membership;
  readonly term: Term;
  readonly group: GroupRecord;
}

/** When a probe was sent and when its response arrived, on the prober's clock. */
export interface ProbeTimes {
  readonly sentAt: MonotonicMs;
  readonly receivedAt: MonotonicMs;
}

export interface BootstrapOptions {
  readonly id: NodeId;
  /** The other voters. */
  readonly peers: readonly NodeId[];
  readonly restored: RestoredState;
  readonly group: GroupRecord;
  readonly createGroupId: () => string;
}

/** Why a voter does not use its data directory. */
export type DirectoryRefusal =
  | { readonly kind: 'superseded' }
  | { readonly kind: 'other-group'; readonly peers: readonly NodeId[] };

/** Why a voter that lost its disk cannot rejoin yet, and the peers that are the cause. */
export interface RejoinObstacle {
  readonly kind: 'majority-lost' | 'unreachable' | 'wrong-directory';
  readonly peers: readonly NodeId[];
}

/**
 * A term starts only once a majority has reached the previous one. The lost disk was therefore at most one term ahead
 * of the highest term that the peers report, and the term after that is unused.
 */
const REJOIN_TERM_GAP = 2;

export class ClusterBootstrap {
  readonly identity: GroupIdentity;
  readonly #id: NodeId;
  readonly #peers: readonly NodeId[];
  readonly #createGroupId: () => string;
  readonly #reports = new Map<NodeId, PeerReport & ProbeTimes>();
  #membership: Membership;
  #rejoinTerm: Term | null = null;
  /** When every peer had first reported that it is not a member. Infinity until then. */
  #firstRoundAt: MonotonicMs = Infinity;

  constructor({ id, peers, restored, group, createGroupId }: BootstrapOptions) {
    const { term, vote, snapshot, entries } = restored;
    this.identity = new GroupIdentity(id, group, term);
    this.#id = id;
    this.#peers = peers;
    this.#createGroupId = createGroupId;
    const isEmpty = vote === null && snapshot === null && entries.length === 0;
    const isFounder = isEmpty && term <= BOOTSTRAP_PERSIST.term;
    if (peers.length === 0 || !isFounder) this.#membership = 'member';
    else this.#membership = term === 0 ? 'new' : 'founder';
    if (peers.length === 0) this.#updateGroupId();
  }

  get membership(): Membership {
    return this.#membership;
  }

  get canCampaign(): boolean {
    if (this.identity.isSuperseded) return false;
    if (this.#membership !== 'founder') return this.#membership === 'member';
    const memberships = this.#peers.map((peer) =>
      this.hasWrongDirectory(peer) ? 'new' : (this.#reports.get(peer)?.membership ?? 'new'),
    );
    return memberships.includes('member') || !memberships.includes('new');
  }

  /**
   * If this voter is new, returns a peer that is already a member. Such a peer proves that this voter lost its disk.
   */
  get existingMember(): NodeId | null {
    if (this.#membership !== 'new') return null;
    return this.#listPeers(({ membership }) => membership === 'member')[0] ?? null;
  }

  /**
   * The lowest term in which this voter may participate again. Null unless it is rejoining and every voter has stored
   * that term, so that any of them can later expose the previous directory.
   */
  get rejoinTerm(): Term | null {
    const term = this.#rejoinTerm;
    if (this.#membership !== 'new' || term === null) return null;
    const { published } = this.identity;
    const records = [published, ...[...this.#reports.values()].map(({ group }) => group)];
    const isStored = (record: GroupRecord): boolean =>
      record.id === published.id && getRejoinTerm(record, this.#id) >= term;
    return published.id === null || records.every(isStored) ? term : null;
  }

  /** A voter that is outnumbered by another group resumes if enough voters of its own group return. */
  get refusal(): DirectoryRefusal | null {
    if (this.identity.isSuperseded) return { kind: 'superseded' };
    if (this.#membership === 'new') return null;
    const peers = this.#listPeers((report) => this.#isOtherGroup(report));
    const joined = this.#listPeers(({ membership }) => membership !== 'new');
    const hasMajority = (joined.length - peers.length) * 2 >= this.#peers.length;
    return peers.length === 0 || hasMajority ? null : { kind: 'other-group', peers };
  }

  /** Whether the peer last reported a directory of another group, or a superseded one. */
  hasWrongDirectory(peer: NodeId): boolean {
    const report = this.#reports.get(peer);
    if (report === undefined || report.membership === 'new') return false;
    const isSuperseded = report.term < getRejoinTerm(this.identity.current, peer);
    return isSuperseded || this.#isOtherGroup(report);
  }

  /** `disconnected` lists peers whose reports may be outdated. */
  findRejoinObstacle(disconnected: readonly NodeId[] = []): RejoinObstacle | null {
    const unreachable = this.#peers.filter(
      (peer) => !this.#reports.has(peer) || disconnected.includes(peer),
    );
    if (unreachable.length > 0) return { kind: 'unreachable', peers: unreachable };
    const wrong =
      this.#listGroupIds().length > 1
        ? this.#listPeers(({ membership }) => membership !== 'new')
        : this.#peers.filter((peer) => this.hasWrongDirectory(peer));
    if (wrong.length > 0) return { kind: 'wrong-directory', peers: wrong };
    const empty = this.#listPeers(({ membership }) => membership === 'new');
    return empty.length * 2 >= this.#peers.length ? { kind: 'majority-lost', peers: empty } : null;
  }

  /**
   * `report` must come from a response to this process, not to an earlier run of this voter. Returns true if this voter
   * has just become a founder. The caller then saves the identity, writes BOOTSTRAP_PERSIST, and starts the Raft node.
   */
  recordPeer(peer: NodeId, report: PeerReport, times: ProbeTimes): boolean {
    const previous = this.#reports.get(peer)?.membership ?? 'new';
    this.#reports.set(peer, { ...report, ...times });
    const hasLostDisk = report.membership === 'new' && previous !== 'new';
    if (hasLostDisk || report.membership === 'member') this.#firstRoundAt = Infinity;
    if (this.#tryFounding(report, times.receivedAt)) return true;
    // Compare first, because a superseded directory must stay unchanged.
    this.identity.admit(report.group);
    if (this.identity.isSuperseded) return false;
    this.#updateGroupId();
    this.#copyRejoinTerms();
    this.#chooseRejoinTerm();
    return false;
  }

  /** Call after each Raft step. A term above 1 means that elections have started. A durable snapshot ends a rejoin. */
  recordProgress(term: Term, hasSnapshot: boolean): void {
    const hasSeenElection = this.#membership === 'founder' && term > BOOTSTRAP_PERSIST.term;
    if (hasSeenElection || hasSnapshot) this.#membership = 'member';
  }

  /**
   * Founding takes two rounds of probes that find no member. One round could miss an election in which this voter's lost
   * disk voted: the other voters answer before they vote, and the winner answers after it has lost its disk too.
   */
  #tryFounding(latest: PeerReport, now: MonotonicMs): boolean {
    const nonMembers = this.#listPeers(({ membership }) => membership !== 'member');
    if (this.#membership !== 'new' || nonMembers.length < this.#peers.length) return false;
    this.#firstRoundAt = Math.min(this.#firstRoundAt, now);
    if (this.#listPeers(({ sentAt }) => sentAt <= this.#firstRoundAt).length > 0) return false;
    const [id = null, ...otherIds] = this.#listGroupIds();
    const createsId = id === null && this.#isFirstVoter;
    // An older report may name an ID that was lost with its founder's disk, and that the first voter has replaced.
    if (otherIds.length > 0 || !(createsId || latest.membership === 'founder')) return false;
    this.identity.join(createsId ? this.#createGroupId() : id);
    this.#membership = 'founder';
    return true;
  }

  /** A new voter follows its peers. Any other voter keeps its ID, or gets one after an upgrade. */
  #updateGroupId(): void {
    const isNew = this.#membership === 'new';
    if (!isNew && this.identity.current.id !== null) return;
    const [id, ...otherIds] = this.#listGroupIds();
    if (id === undefined) {
      const hasAllReports = this.#reports.size === this.#peers.length;
      if (!isNew && this.#isFirstVoter && hasAllReports) this.identity.join(this.#createGroupId());
    } else if (otherIds.length === 0 && id !== this.identity.current.id) {
      this.identity.join(id);
      this.#rejoinTerm = null;
    }
  }

  #copyRejoinTerms(): void {
    for (const { group } of this.#reports.values()) {
      if (group.id !== this.identity.current.id) continue;
      for (const voter of [this.#id, ...this.#peers])
        this.identity.recordRejoin(voter, getRejoinTerm(group, voter));
    }
  }

  #chooseRejoinTerm(): void {
    if (this.existingMember === null || this.findRejoinObstacle() !== null) return;
    const terms = [...this.#reports.values()].map(({ term }) => term);
    // The term is chosen once, or the elections that it causes would keep raising it.
    const chosen = this.#rejoinTerm ?? Math.max(...terms) + REJOIN_TERM_GAP;
    // An interrupted rejoin may have announced a higher term.
    this.#rejoinTerm = Math.max(chosen, getRejoinTerm(this.identity.current, this.#id));
    this.identity.recordRejoin(this.#id, this.#rejoinTerm);
  }

  get #isFirstVoter(): boolean {
    return this.#peers.every((peer) => this.#id < peer);
  }

  #isOtherGroup({ membership, group }: PeerReport): boolean {
    return membership !== 'new' && this.identity.isOtherGroup(group);
  }

  /** Lists the distinct IDs of the groups that the peers belong to. A new voter belongs to none. */
  #listGroupIds(): string[] {
    const joined = [...this.#reports.values()].filter(({ membership }) => membership !== 'new');
    return [...new Set(joined.flatMap(({ group }) => group.id ?? []))];
  }

  #listPeers(matches: (report: PeerReport & ProbeTimes) => boolean): NodeId[] {
    return this.#peers.filter((peer) => {
      const report = this.#reports.get(peer);
      return report !== undefined && matches(report);
    });
  }
}
