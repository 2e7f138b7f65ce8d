/**
 * The client side of leasing. LeasedCounterStore spends hits through this class. It connects a Holder (the lease logic,
 * without I/O) to real clocks, a renewal timer and the Raft leader.
 *
 * A resource is one leased counter, and a session is this replica's record in the quota ledger. Nothing is sent until
 * `begin` is called or the first resource is tracked.
 */

import type { Quota } from '../../../core/rules/leased/quota.ts';
import type { DurationMs, MonotonicMs, WallMs } from '../../../core/time.ts';
import type { HeldCount } from '../../ledger/held-count.ts';
import type { HeldRate } from '../../ledger/held-rate.ts';
import { type HeldResource, Holder, type ResponseOutcome } from '../../ledger/holder.ts';
import type { LeaseRequest } from '../../ledger/message.ts';
import type { QuotaOptions } from '../../ledger/options.ts';
import type { HeldRoster } from '../../ledger/ownership/roster.ts';
import { SpendResult } from '../../ledger/spend-result.ts';
import type { NodeId } from '../../raft/log-entry.ts';
import { type Clocks, readMoment } from '../clocks.ts';
import type { LeaseReply, NotLeader } from '../messages/lease-messages.ts';
import { LeaderRoute } from './leader-route.ts';
import type { PeerCounts } from './peer-counts.ts';

/** Maximum concurrent lease requests. Each has a timeout, so the next request never waits long. */
const IN_FLIGHT_MAX = 4;
/** `decide` tries the last known leader and one other voter. */
const SPEND_ATTEMPTS = 2;

/** Calls to a voter. Each resolves to null on failure. */
export interface VoterClient {
  lease(voter: NodeId, request: LeaseRequest, timeoutMs: DurationMs): Promise<LeaseReply | null>;
  spend(
    voter: NodeId,
    query: SpendQuery,
    timeoutMs: DurationMs,
  ): Promise<SpendDecision | NotLeader | null>;
}

/**
 * An incarnation is a number that identifies one run of a replica: the start time plus a random part below this value.
 * The random part keeps two replicas with the same name and start time from sharing a session.
 */
const INCARNATIONS_PER_MS = 1024;
/** Maximum number of callers waiting for a lease response. */
const LISTENERS_MAX = 1024;

export interface SpendQuery {
  readonly resource: string;
  readonly quota: Quota;
  /** The most hits to grant. At least 1. */
  readonly hits: number;
  /** The fewest hits to grant, from 1 to `hits`. */
  readonly least: number;
}

export interface SpendDecision {
  readonly kind: 'decided';
  /** SPENT, OVER, or INSUFFICIENT if the leader cannot decide. */
  readonly result: SpendResult;
  /** From `least` to `hits` if the result is SPENT, otherwise 0. */
  readonly admitted: number;
}

export interface LesseeDependencies {
  readonly options: QuotaOptions;
  readonly instance: string;
  readonly voters: readonly NodeId[];
  readonly clocks: Clocks;
  readonly counts: PeerCounts;
  readonly voterClient: VoterClient;
  /** Returns the health score, from 0 to 1. */
  readonly health: () => number;
  /** Called when lease requests have failed for a full lease TTL. Not called again until a lease has been granted. */
  readonly onLeaseless: (reason: LeaselessReason) => void;
}

/** `refused` means that the leader opened no session. `unanswered` means that no leader responded. */
export type LeaselessReason = 'refused' | 'unanswered';

export class Lessee {
  readonly #deps: LesseeDependencies;
  readonly #holder: Holder;
  readonly #route: LeaderRoute;
  readonly #listeners = new Set<(outcome: ResponseOutcome) => void>();
  #timer: NodeJS.Timeout | undefined;
  #immediate: NodeJS.Immediate | undefined;
  /** When the next lease request is due, or Infinity if the timer is not set. */
  #scheduledAt: MonotonicMs = Infinity;
  /**
   * The voter that sent the last accepted response. Only this voter receives partial lease requests, which list only
   * changes. Another voter lacks the earlier request that the changes refer to.
   */
  #lastAcceptedVoter: NodeId | null = null;
  #inFlight = 0;
  #isRunning = false;
  #needsSession = false;
  #lastResponseAt: MonotonicMs | null = null;
  /** When lease requests began to fail. Null while they succeed, and Infinity after `onLeaseless` was called. */
  #leaselessSince: MonotonicMs | null = null;
  #onLeaveComplete: (() => void) | null = null;

  /** Throws a RangeError for invalid options. */
  constructor(deps: LesseeDependencies) {
    const { options, instance, voters, clocks } = deps;
    this.#deps = deps;
    this.#holder = new Holder(options, instance, createIncarnation(clocks));
    // A local voter is tried first, because it is fastest and knows the leader.
    const ownIndex = voters.indexOf(instance);
    this.#route = new LeaderRoute(
      voters,
      ownIndex >= 0 ? ownIndex : Math.floor(clocks.random() * voters.length),
    );
  }

  get instance(): string {
    return this.#deps.instance;
  }

  /** The voter that last responded as leader. Null initially, and after a call to that voter fails. */
  get leader(): NodeId | null {
    return this.#route.leader;
  }

  /** The lease's expiry, or -Infinity without a lease. */
  get leasedUntil(): MonotonicMs {
    return this.#holder.leasedUntil;
  }

  get roster(): HeldRoster {
    return this.#holder.roster;
  }

  /** 0 without a session. */
  get session(): number {
    return this.#holder.session;
  }

  /** Time since the last accepted lease response, or 0 before the first lease request. */
  get responseAgeMs(): DurationMs {
    return this.#lastResponseAt === null ? 0 : this.#deps.clocks.monotonic() - this.#lastResponseAt;
  }

  /**
   * Starts opening a session. Call this when leased limits become active, so that it opens before their first charge.
   */
  begin(): void {
    if (this.#needsSession) return;
    this.#needsSession = true;
    this.#lastResponseAt = this.#deps.clocks.monotonic();
    this.#schedule();
  }

  /** Starts requesting shares of a resource. Returns false if it cannot be leased. See Holder.track. */
  track(resource: string, quota: Quota, now: MonotonicMs, isBorrowed = false): boolean {
    const isTracked = this.#holder.track(resource, quota, now, isBorrowed);
    if (isTracked) this.begin();
    return isTracked;
  }

  isAwaitingGrant(resource: string): boolean {
    return this.#holder.isAwaitingGrant(resource);
  }

  /** Spends all of `hits` from the local share, or none. */
  spend(resource: string, hits: number, now: MonotonicMs, wall: WallMs): SpendResult {
    const held = this.#holder.find(resource);
    return held === undefined ? SpendResult.UNKNOWN : this.spendHeld(held, hits, now, wall);
  }

  /** Do not retain the result, because idle resources are dropped. */
  find(resource: string): HeldResource | undefined {
    return this.#holder.find(resource);
  }

  /** Like `spend`, for a resource returned by `find`. */
  spendHeld(held: HeldResource, hits: number, now: MonotonicMs, wall: WallMs): SpendResult {
    const result = this.#holder.spendHeld(held, hits, now, wall);
    if (this.#holder.needsEarlyRequest) this.#rescheduleIfDueEarlier();
    return result;
  }

  /** Like `spendHeld`, for hits that were tried before. Does not count them again in the demand sent to the leader. */
  retrySpendHeld(held: HeldResource, hits: number, now: MonotonicMs, wall: WallMs): SpendResult {
    const result = this.#holder.retrySpendHeld(held, hits, now, wall);
    if (this.#holder.needsEarlyRequest) this.#rescheduleIfDueEarlier();
    return result;
  }

  /** Returns the share if it can be spent now, or null. */
  findSpendableShare(
    resource: string,
    now: MonotonicMs,
    wall: WallMs,
  ): HeldCount | HeldRate | null {
    return this.#holder.findSpendableShare(resource, now, wall);
  }

  /**
   * Calls `listener` after each lease response that the Holder does not discard as stale. The call never happens during
   * a `spend`. Returns an unsubscribe function.
   */
  onResponse(listener: (outcome: ResponseOutcome) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Resolves to true on the next lease response that is not stale, or to false on timeout. */
  waitForResponse(timeoutMs: DurationMs): Promise<boolean> {
    if (timeoutMs <= 0 || this.#listeners.size >= LISTENERS_MAX) return Promise.resolve(false);
    return new Promise((resolve) => {
      const finish = (hasResponse: boolean): void => {
        clearTimeout(timer);
        unsubscribe();
        resolve(hasResponse);
      };
      const timer = setTimeout(() => finish(false), timeoutMs).unref();
      const unsubscribe = this.onResponse(() => finish(true));
    });
  }

  /**
   * Asks the leader to decide hits that exceed this replica's share. Resolves to null on timeout. The leader may have
   * spent the hits by then, which wastes quota but never exceeds the limit.
   */
  async decide(query: SpendQuery, timeoutMs: DurationMs): Promise<SpendDecision | null> {
    const { clocks, voterClient } = this.#deps;
    const giveUpAt = clocks.monotonic() + timeoutMs;
    const attempt = (voter: NodeId): Promise<SpendDecision | NotLeader | null> => {
      const remainingMs = giveUpAt - clocks.monotonic();
      return remainingMs <= 0
        ? Promise.resolve(null)
        : voterClient.spend(voter, query, remainingMs);
    };
    return await this.#route.call(attempt, SPEND_ATTEMPTS);
  }

  /** Enables sending lease requests. */
  start(): void {
    this.#isRunning = true;
    this.#schedule();
  }

  /** Ends the lease and requests a new one. Call this if the machine may have been paused past the lease's expiry. */
  endLease(): void {
    this.#holder.endLease();
    this.#rescheduleIfDueEarlier();
  }

  /** Stops spending, reports all usage and closes the session. Resolves when done or on timeout. */
  leave(timeoutMs: DurationMs): Promise<void> {
    this.#holder.leave();
    if (!this.#isRunning || this.#holder.hasLeft) return Promise.resolve();
    this.#schedule();
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, timeoutMs);
      this.#onLeaveComplete = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  stop(): void {
    this.#isRunning = false;
    this.#cancelSchedule();
    this.#onLeaveComplete?.();
  }

  /** Reschedules the timer if the next lease request is now due earlier. */
  #rescheduleIfDueEarlier(): void {
    if (this.#holder.nextRequestAt < this.#scheduledAt) this.#schedule();
  }

  #schedule(): void {
    this.#cancelSchedule();
    this.#scheduledAt = Infinity;
    if (!this.#isRunning || !this.#needsSession || this.#holder.hasLeft) return;
    const { clocks, options } = this.#deps;
    const now = clocks.monotonic();
    // If IN_FLIGHT_MAX requests are in flight, retry after `urgentMs`, or sooner if one finishes.
    const soonest = this.#inFlight < IN_FLIGHT_MAX ? now : now + options.urgentMs;
    this.#scheduledAt = this.#holder.nextRequestAt;
    const ms = Math.ceil(Math.max(soonest, this.#scheduledAt) - now);
    // setTimeout waits at least 1 ms. Avoid that delay, because a client request may be waiting for the grant.
    if (ms === 0) this.#immediate = setImmediate(() => this.#onTimer());
    else this.#timer = setTimeout(() => this.#onTimer(), ms).unref();
  }

  #cancelSchedule(): void {
    clearTimeout(this.#timer);
    clearImmediate(this.#immediate);
  }

  #onTimer(): void {
    const { clocks, health } = this.#deps;
    const { at, wall } = readMoment(clocks);
    if (at >= this.#holder.nextRequestAt && this.#inFlight < IN_FLIGHT_MAX) {
      void this.#send(this.#holder.request(at, wall, health()));
    }
    this.#schedule();
  }

  async #send(request: LeaseRequest): Promise<void> {
    const { voterClient, options, voters } = this.#deps;
    this.#inFlight += 1;
    let lastVoter: NodeId | null = null;
    const attempt = (voter: NodeId): Promise<LeaseReply | null> => {
      lastVoter = voter;
      const sent =
        voter === this.#lastAcceptedVoter ? request : this.#holder.toFullRequest(request);
      return voterClient.lease(voter, sent, options.retryMs * 2);
    };
    const reply = await this.#route.call(attempt, voters.length);
    this.#inFlight -= 1;
    if (reply !== null) this.#handleReply(reply, lastVoter);
    else {
      this.#deps.counts.leases.no_leader += 1;
      this.#recordLeaseless('unanswered');
    }
    this.#schedule();
  }

  #handleReply(reply: LeaseReply, voter: NodeId | null): void {
    if (reply.kind === 'not-leader') return;
    const { clocks, counts } = this.#deps;
    const { at, wall } = readMoment(clocks);
    counts.leases[reply.kind] += 1;
    const outcome = this.#holder.receive(reply, at, wall);
    if (outcome === 'accepted') {
      this.#lastResponseAt = at;
      this.#lastAcceptedVoter = voter;
    }
    if (reply.kind === 'granted') this.#leaselessSince = null;
    else if (reply.reason === 'not-opened') this.#recordLeaseless('refused');
    this.#holder.isOnLeader = this.#route.leader === this.instance;
    if (outcome !== 'stale') for (const listener of this.#listeners) listener(outcome);
    if (this.#holder.hasLeft) this.#onLeaveComplete?.();
  }

  /** Waits a full TTL before reporting, because an election, a slow commit or a restart can cause brief failures. */
  #recordLeaseless(reason: LeaselessReason): void {
    const { clocks, options, onLeaseless } = this.#deps;
    const now = clocks.monotonic();
    if (now - (this.#leaselessSince ??= now) <= options.ttlMs || !this.#isRunning) return;
    this.#leaselessSince = Infinity;
    onLeaseless(reason);
  }
}

/** The result increases with each start, unless the wall clock moved back. */
function createIncarnation({ wall, random }: Clocks): number {
  return Math.floor(wall()) * INCARNATIONS_PER_MS + Math.floor(random() * INCARNATIONS_PER_MS);
}
