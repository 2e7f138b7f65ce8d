/**
 * This replica's membership in the group that divides global quotas into shares. A replica has up to two independent
 * roles:
 *
 * - Every replica is a lessee: it leases shares from the leader and spends them.
 * - A replica is also a Raft voter if it is in the voter list, or if that list is empty. After a disk failure, the
 *   voter stops and is reopened periodically, while the lessee uses another leader. With no leader, failure modes apply
 *   once the lease expires.
 */
import { create } from '@bufbuild/protobuf';
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';
import { CallerSchema } from '../../../gen/weir/peer/v1/peer_pb.ts';
import type { Ledger } from '../../ledger/ledger.ts';
import type { NodeId } from '../../raft/log-entry.ts';
import type { RaftStatus } from '../../raft/status.ts';
import { VoterEndpoint } from '../discovery/voter-endpoint.ts';
import type { NotLeader } from '../messages/lease-messages.ts';
import { PeerTime } from '../messages/wire-values.ts';
import { StorageError, type StorageErrorCode } from '../storage/storage-error.ts';
import { createClientCredentials, type PeerTls } from '../transport/peer-tls.ts';
import { VoterChannel } from '../transport/voter-channel.ts';
import { ClockMonitor, ClockSkew, type PeerSkew } from './clock-skew.ts';
import { type ClockState, type GroupEvent, type GroupOptions, isVoter } from './group-options.ts';
import { computeHealthScore, LoopLag } from './health-score.ts';
import { NOT_JOINED } from './join-status.ts';
import { Lessee, type SpendDecision, type SpendQuery } from './lessee.ts';
import { PeerCounts } from './peer-counts.ts';
import { spendAtLeader } from './spend-at-leader.ts';
import { VoterCalls } from './voter-calls.ts';
import { VoterRole } from './voter-role.ts';

/** Interval for checking peer links and clock skew. */
const TICK_MS = 250;
/** Shutdown timeouts for the last usage report to the leader, and for the leadership transfer. */
const LEAVE_TIMEOUT_MS = 1500;
const TRANSFER_TIMEOUT_MS = 2000;

/** The delay between attempts to reopen a failed disk. Each attempt reads the whole directory. */
const REOPEN_DELAY_MS = 5000;
/** Errors that may clear on their own or when an operator frees space. */
const TRANSIENT_ERROR_CODES: ReadonlySet<StorageErrorCode> = new Set([
  'locked',
  'disk-full',
  'not-writable',
  'io',
  'too-large',
]);

/** For metrics and the admin API. */
export interface GroupStatus {
  readonly isStarted: boolean;
  readonly isVoter: boolean;
  /** Length of the voter list, or 0 without one. */
  readonly voters: number;
  /** Null unless this replica is a running voter. */
  readonly raft: RaftStatus | null;
  /** Why the voter is not running. */
  readonly failure: Error | null;
  readonly connectedPeers: number;
  /** The leader as last seen by this replica. */
  readonly leader: NodeId | null;
  readonly health: number;
  readonly clock: ClockState;
  readonly skews: readonly PeerSkew[];
  readonly session: number;
  readonly leasedUntil: MonotonicMs;
}

export class QuotaGroup {
  readonly lessee: Lessee;
  readonly counts = new PeerCounts();
  readonly #options: GroupOptions;
  readonly #skew: ClockSkew;
  readonly #clockMonitor: ClockMonitor;
  readonly #peerTime: PeerTime;
  readonly #lag: LoopLag;
  readonly #channels: ReadonlyMap<NodeId, VoterChannel>;
  #voterRole: VoterRole | null = null;
  /** Overrides `options.tls` after the first certificate renewal. */
  #renewedTls: PeerTls | null = null;
  #voterFailure: Error | null = null;
  #reopenTimer: NodeJS.Timeout | undefined;
  #tickTimer: NodeJS.Timeout | undefined;
  #stopWatchingTls: (() => void) | undefined;
  #isStopped = false;

  /** Throws a RangeError for invalid options. Opens no connections. */
  constructor(options: GroupOptions) {
    const { voters, nodeId, tls, resolver, clocks, clusterId, quota } = options;
    const onEvent = (event: GroupEvent): void => {
      if (event.kind !== 'voter-failed' || this.#recordFailure(event.error)) options.onEvent(event);
    };
    this.#options = { ...options, onEvent };
    this.#skew = new ClockSkew(clocks, voters.length, () => this.lessee.endLease());
    this.#clockMonitor = new ClockMonitor(this.#skew, onEvent);
    this.#peerTime = new PeerTime(options.hybridClock, clocks.wall, this.counts);
    this.#lag = new LoopLag(clocks.monotonic);
    const credentials = createClientCredentials(tls);
    const others = voters.filter(({ id }) => id !== nodeId);
    this.#channels = new Map(
      others.map((voter) => {
        const endpoint = new VoterEndpoint(voter, resolver, clocks.monotonic);
        return [voter.id, new VoterChannel(endpoint, credentials)];
      }),
    );
    const voterClient = new VoterCalls({
      caller: create(CallerSchema, { clusterId, nodeId }),
      channels: this.#channels,
      localVoter: () => this.#voterRole,
      ownId: nodeId,
      clocks,
      skew: this.#skew,
      counts: this.counts,
      time: this.#peerTime,
    });
    this.lessee = new Lessee({
      options: quota,
      instance: nodeId,
      voters: voters.length === 0 ? [nodeId] : voters.map(({ id }) => id),
      clocks,
      counts: this.counts,
      voterClient,
      health: () => this.#computeHealth(),
      onLeaseless: (reason) =>
        onEvent({ kind: 'leaseless', reason, failure: voterClient.lastFailure }),
    });
  }

  /** Rejects if the peer port cannot be bound or the directory belongs to another voter. */
  async start(): Promise<void> {
    this.#lag.start();
    this.#stopWatchingTls = this.#options.watchTls?.((tls) => this.#renewTls(tls));
    this.#tickTimer = setInterval(() => this.#tick(), TICK_MS).unref();
    if (isVoter(this.#options)) this.#voterRole = await this.#openVoterRole();
    if (this.#isStopped) await this.#voterRole?.close(0);
    else this.lessee.start();
  }

  /** Gives up this replica's shares and transfers leadership, each with a timeout. Never rejects. */
  async stop(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    clearTimeout(this.#reopenTimer);
    this.#stopWatchingTls?.();
    await this.lessee.leave(LEAVE_TIMEOUT_MS);
    this.lessee.stop();
    await this.#voterRole?.close(TRANSFER_TIMEOUT_MS);
    clearInterval(this.#tickTimer);
    this.#lag.stop();
    for (const channel of this.#channels.values()) channel.close();
  }

  get status(): GroupStatus {
    const voter = this.#voterRole?.voter;
    // A failed voter's status is stale.
    const raft = voter?.failure === null ? voter.status : null;
    return {
      isStarted: this.#tickTimer !== undefined,
      isVoter: isVoter(this.#options),
      voters: this.#options.voters.length,
      raft,
      failure: this.#voterFailure ?? this.#voterRole?.joinStatus.failure ?? null,
      connectedPeers: this.#voterRole?.connectedPeers ?? 0,
      leader: raft?.leader ?? this.lessee.leader,
      health: this.#computeHealth(),
      clock: this.#clockMonitor.state,
      skews: this.#skew.listPeerSkews(),
      session: this.lessee.session,
      leasedUntil: this.lessee.leasedUntil,
    };
  }

  /** Why this voter does not count toward a majority. Null if it does, or if this replica is not a listed voter. */
  get whyNotVoting(): string | null {
    if (this.#options.voters.length === 0 || !isVoter(this.#options)) return null;
    const failure = this.#voterFailure;
    if (failure) return `the quota voter is not running: ${failure.message}`;
    return this.#voterRole === null ? NOT_JOINED : this.#voterRole.joinStatus.whyWaiting;
  }

  /** The random ID that the group got when it was founded or upgraded. Null on a non-voter. */
  get groupId(): string | null {
    return this.#voterRole?.groupId ?? null;
  }

  /** This voter's applied ledger, or null on a non-voter. */
  get ledger(): Ledger | null {
    return this.#voterRole?.voter.ledger ?? null;
  }

  /** Maps each session (a replica's ledger record) to the end of its lease. Empty unless this replica leads. */
  getLeaseDeadlines(): ReadonlyMap<number, MonotonicMs> {
    return this.#voterRole?.granting.getLeaseDeadlines() ?? new Map();
  }

  async #openVoterRole(): Promise<VoterRole | null> {
    const role = await VoterRole.open({
      options: this.#options,
      counts: this.counts,
      skew: this.#skew,
      time: this.#peerTime,
      channels: this.#channels,
      decide: (query, timeoutMs) => this.#decide(query, timeoutMs),
    });
    if (this.#renewedTls !== null) role?.reloadTls(this.#renewedTls);
    return role;
  }

  /** Returns true for the first failure only, so that repeated reopen failures are logged once. */
  #recordFailure(error: Error): boolean {
    const isFirst = this.#voterFailure === null;
    this.#voterFailure = error;
    if (
      error instanceof StorageError &&
      TRANSIENT_ERROR_CODES.has(error.code) &&
      !this.#isStopped
    ) {
      this.#reopenTimer = setTimeout(() => void this.#reopen(), REOPEN_DELAY_MS).unref();
    }
    return isFirst;
  }

  /** Reopens the voter from disk, reusing none of its in-memory state. */
  async #reopen(): Promise<void> {
    const failed = this.#voterRole;
    this.#voterRole = null;
    await failed?.close(0);
    if (this.#isStopped) return;
    try {
      this.#voterRole = await this.#openVoterRole();
      if (this.#voterRole !== null) this.#voterFailure = null;
    } catch (error) {
      // The peer port could not be bound again.
      this.#recordFailure(new StorageError('io', (error as Error).message, error));
    }
    if (this.#isStopped) await this.#voterRole?.close(0);
  }

  #renewTls(tls: PeerTls): void {
    this.#renewedTls = tls;
    const credentials = createClientCredentials(tls);
    for (const channel of this.#channels.values()) channel.setCredentials(credentials);
    this.#voterRole?.reloadTls(tls);
  }

  #tick(): void {
    this.#clockMonitor.poll();
    this.#voterRole?.tick();
  }

  #computeHealth(): number {
    const { readHealth, quota } = this.#options;
    const { responseAgeMs } = this.lessee;
    return computeHealthScore({ ...readHealth(), responseAgeMs, loopLagMs: this.#lag.ms }, quota);
  }

  /**
   * Decides hits that another replica's share cannot cover. The leader spends those hits from its own share. When the
   * remaining quota is too small to divide among replicas, the leader's share receives all of it.
   */
  async #decide(query: SpendQuery, timeoutMs: DurationMs): Promise<SpendDecision | NotLeader> {
    const role = this.#voterRole;
    if (role === null || !role.granting.isGranting) {
      const { leader = null, id = '' } = role?.voter.status ?? {};
      return { kind: 'not-leader', leader: leader === id ? null : leader };
    }
    const { clocks } = this.#options;
    const sessions = role.voter.ledger.sessions.size;
    return await spendAtLeader({ lessee: this.lessee, clocks, sessions }, query, timeoutMs);
  }
}
