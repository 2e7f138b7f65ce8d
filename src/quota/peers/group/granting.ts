/**
 * Serves lease requests on the Raft leader. After winning an election, the leader waits until the quota ledger has
 * applied all earlier entries. It then creates a Grantor, which turns lease requests into ledger commands. The leader
 * responds once those commands are applied, or after a timeout. The response describes the current ledger, so it is
 * correct in either case.
 *
 * A holder is a replica that requests shares, and a session is its record in the ledger.
 */

import { status } from '@grpc/grpc-js';
import type { DurationMs, MonotonicMs, WallMs } from '../../../core/time.ts';
import { Poller } from '../../../runtime/poller.ts';
import { awaitWithin } from '../../../runtime/waits.ts';
import type { Command, SessionId } from '../../ledger/command.ts';
import { Grantor, type LeaderMoment } from '../../ledger/grantor.ts';
import type { LeaseRequest } from '../../ledger/message.ts';
import type { QuotaOptions } from '../../ledger/options.ts';
import type { Clocks } from '../clocks.ts';
import type { LeaseReply, NotLeader } from '../messages/lease-messages.ts';
import { PeerCallError } from '../transport/voter-channel.ts';
import type { GroupEvent, GroupOptions } from './group-options.ts';
import type { PeerCounts } from './peer-counts.ts';
import type { Voter } from './voter.ts';

/** Allows one waiting lease request per replica at the maximum fleet size. */
const WAITING_MAX = 1024;
const TICK_MS = 200;
/** A lease request needs up to 3 rounds of proposals: open a session, create its quotas, and grant shares. */
const ROUNDS_MAX = 3;

export interface GrantingDependencies extends Pick<GroupOptions, 'getNamedQuotas'> {
  readonly options: QuotaOptions;
  readonly voter: Voter;
  /** This replica's name as a holder. */
  readonly ownInstance: string;
  readonly clocks: Clocks;
  readonly counts: PeerCounts;
  /**
   * Returns the time that a majority of the voters' clocks has reached, or null while too few clocks are known. Nothing
   * is granted while it is null.
   */
  readonly time: () => WallMs | null;
  readonly onEvent: (event: GroupEvent) => void;
}

export class Granting {
  readonly #deps: GrantingDependencies;
  /** Long enough for a commit on a busy disk, but shorter than the holder's retry interval. */
  readonly #commitTimeoutMs: DurationMs;
  #grantor: Grantor | null = null;
  #term = 0;
  #waitingRequests = 0;
  readonly #expiringSessions = new Set<SessionId>();
  readonly #poller = new Poller(() => this.#tick());

  constructor(deps: GrantingDependencies) {
    this.#deps = deps;
    this.#commitTimeoutMs = deps.options.retryMs * 0.8;
  }

  get isGranting(): boolean {
    return this.#grantor !== null && this.#deps.time() !== null;
  }

  /** Maps each session to the time until which its holder may spend shares. Empty unless this voter leads. */
  getLeaseDeadlines(): ReadonlyMap<number, MonotonicMs> {
    const { voter, clocks } = this.#deps;
    const grantor = this.#grantor;
    if (grantor === null) return new Map();
    const now = clocks.monotonic();
    return new Map(
      [...voter.ledger.sessions.keys()].map((id) => [id, grantor.getLeaseDeadline(id, now)]),
    );
  }

  /** Starts or stops granting to match the Raft role. Call this after each input that the voter processes. */
  update(): void {
    const { options, voter, ownInstance, getNamedQuotas, clocks } = this.#deps;
    const { term, leading } = voter.status;
    if (leading === null || !leading.isReady || voter.failure !== null) {
      this.close();
      return;
    }
    // A second grantor in the same term would not know the first one's leases and would expire every session.
    if (this.#term === term) return;
    this.#term = term;
    this.#grantor = new Grantor(options, voter.ledger, {
      term,
      electedAt: leading.electedAt,
      since: { at: clocks.monotonic(), wall: clocks.wall() },
      ownInstance,
      getNamedQuotas,
    });
    this.#poller.start(TICK_MS);
  }

  /** Rejects with a PeerCallError if too many requests are waiting. */
  async serve(request: LeaseRequest): Promise<LeaseReply> {
    const grantor = this.#grantor;
    if (grantor === null || this.#readClocks() === null) return this.#buildNotLeader();
    if (this.#waitingRequests >= WAITING_MAX) {
      throw new PeerCallError(
        status.RESOURCE_EXHAUSTED,
        `too many concurrent lease requests: the limit is ${WAITING_MAX}`,
      );
    }
    this.#waitingRequests += 1;
    try {
      await this.#proposeForRequest(grantor, request);
    } finally {
      this.#waitingRequests -= 1;
    }
    const moment = this.#readClocks();
    if (this.#grantor !== grantor || moment === null) return this.#buildNotLeader();
    const { leading } = this.#deps.voter.status;
    const isOnlyVoter = leading?.followers.length === 0;
    return grantor.respond(
      request,
      moment,
      isOnlyVoter ? Infinity : (leading?.confirmedAt ?? null),
    );
  }

  close(): void {
    this.#poller.stop();
    this.#grantor = null;
  }

  #readClocks(): LeaderMoment | null {
    const { clocks, time: getTime } = this.#deps;
    const time = getTime();
    return time === null ? null : { at: clocks.monotonic(), wall: clocks.wall(), time };
  }

  async #proposeForRequest(grantor: Grantor, request: LeaseRequest): Promise<void> {
    const { clocks } = this.#deps;
    const giveUpAt = clocks.monotonic() + this.#commitTimeoutMs;
    for (let round = 1; round <= ROUNDS_MAX; round++) {
      const moment = this.#readClocks();
      const commands = moment === null ? [] : grantor.receive(request, moment);
      if (commands.length === 0) return;
      const isApplied = await this.#apply(commands, giveUpAt - clocks.monotonic());
      // Start another round only if this one just opened a session or created quotas. After a grant, another round
      // would grant the same demand twice.
      if (!isApplied || this.#grantor !== grantor || !commands.every(isSetupCommand)) return;
    }
  }

  async #apply(commands: readonly Command[], timeoutMs: DurationMs): Promise<boolean> {
    const { voter, counts } = this.#deps;
    const isApplied = await awaitWithin(voter.propose(commands), Math.max(0, timeoutMs));
    if (isApplied === undefined) counts.proposals.late += 1;
    return isApplied === true;
  }

  #tick(): void {
    const moment = this.#readClocks();
    if (this.#grantor === null || moment === null) return;
    const commands = this.#grantor.tick(moment);
    if (commands.length > 0) void this.#proposeTick(commands);
  }

  /** Proposes the commands and emits one event per expired session. */
  async #proposeTick(commands: readonly Command[]): Promise<void> {
    const { voter, onEvent } = this.#deps;
    const term = this.#term;
    const expired = commands.flatMap((command) => {
      if (command.kind !== 'expire-session' || this.#expiringSessions.has(command.session))
        return [];
      const { session } = command;
      const instance = voter.ledger.sessions.get(session)?.instance ?? '';
      return [{ kind: 'session-expired', instance, session, term } as const];
    });
    for (const { session } of expired) this.#expiringSessions.add(session);
    const isApplied = await voter.propose(commands);
    for (const event of expired) {
      this.#expiringSessions.delete(event.session);
      if (isApplied) onEvent(event);
    }
  }

  #buildNotLeader(): NotLeader {
    const { status: raftStatus, failure } = this.#deps.voter;
    // Never redirect to this voter, because it cannot grant. A failed voter does not redirect at all, because its view
    // of the leader is stale.
    const canRedirect = failure === null && raftStatus.leader !== raftStatus.id;
    return { kind: 'not-leader', leader: canRedirect ? raftStatus.leader : null };
  }
}

function isSetupCommand({ kind }: Command): boolean {
  return kind === 'open-session' || kind === 'set-quota';
}
