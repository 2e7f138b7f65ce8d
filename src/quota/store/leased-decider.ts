/**
 * Decides one leased charge from this replica's share, or by querying the quota leader. A resource is a leased counter.
 * A `HeldResource` pairs the resource's quota with this replica's share. Per-second limits are rate quotas, and limits
 * with longer windows are count quotas.
 */
import { computeTimeoutMs } from '../../core/call-timeout.ts';
import { type Quota, toLeasedQuota } from '../../core/rules/leased/quota.ts';
import { NO_WINDOW } from '../../core/rules/window.ts';
import type { DurationMs, MonotonicMs, WallMs } from '../../core/time.ts';
import { changeCount } from '../../counters/groups.ts';
import type { LocalFallback } from '../../counters/guarded/degrade.ts';
import type { Charge, CounterStore } from '../../limiter/counter-store.ts';
import type { HeldResource } from '../ledger/holder.ts';
import type { Moment } from '../ledger/lease-clock.ts';
import { SpendResult } from '../ledger/spend-result.ts';
import { CarriedHitsStore } from './carried-hits.ts';
import { LeaderQueues } from './leader-queues.ts';
import { LeasedCounts } from './leased-counts.ts';
import { LeasedRequests } from './leased-requests.ts';
import type { LeasedShares } from './leased-shares.ts';
import { LocalDebts } from './local-debts.ts';
import {
  writeAllowedReading,
  writeCurrentReading,
  writeRefundedReading,
  writeRejectedReading,
} from './reading.ts';
import { isGranted, UntrackedLimits } from './untracked-limits.ts';

export interface DeciderOptions {
  readonly shares: LeasedShares;
  /**
   * The clock for spending shares. The time may be cached for one event loop turn, because all responses are sent at
   * the end of the turn.
   */
  readonly moment: () => Moment;
  /** The clock for callers' deadlines. */
  readonly monotonic: () => MonotonicMs;
  /** Maximum wait for the leader. A caller's deadline may be earlier. */
  readonly decideMs: DurationMs;
  /** A distant deadline extends `decideMs`. See `CallTimeout`. */
  readonly isAutoTimeout?: boolean;
  /** Used for failure mode `local`. */
  readonly local: LocalFallback;
  /** The store for limits that cannot be leased. */
  readonly inner: CounterStore;
}

export interface LeaderListener {
  readonly deadlineMs: MonotonicMs;
  /** Called instead of `onResult` if the share covers the charge before the leader responds. */
  onSpent(): void;
  onResult(result: SpendResult): void;
}

/** Time reserved for the response to reach the caller before its deadline. */
const RESPONSE_MARGIN_MS: DurationMs = 1;

export class LeasedDecider {
  readonly counts = new LeasedCounts();
  readonly leaderQueues: LeaderQueues;
  readonly requests = new LeasedRequests();
  readonly debts: LocalDebts;
  readonly untracked: UntrackedLimits;
  /** Counts the leased charges that the ledger does not own, and the other charges of their requests. */
  readonly store: CounterStore;
  readonly moment: () => Moment;
  readonly #options: DeciderOptions;
  readonly #shares: LeasedShares;

  constructor(options: DeciderOptions) {
    const { shares, monotonic, moment, decideMs } = options;
    this.#options = options;
    this.#shares = shares;
    this.moment = moment;
    const { inner, local } = options;
    this.store = new CarriedHitsStore(inner, shares, monotonic);
    this.debts = new LocalDebts((name, limit, hits) =>
      changeCount(local.store, name, limit, -hits),
    );
    const onMovedToStore = (resource: string): void =>
      this.debts.transfer(resource, moment(), (...hits) => changeCount(inner, ...hits));
    this.untracked = new UntrackedLimits({ shares, onMovedToStore });
    // This listener must come before that of LeaderQueues. A new share then pays debts (hits used without a share)
    // before waiting charges can spend it.
    shares.onResponse((outcome) => {
      this.untracked.onResponse(outcome, moment().at);
      for (const resource of this.debts.listExcluded(shares, moment())) onMovedToStore(resource);
      this.debts.pay(shares, moment());
    });
    const wall = (): WallMs => moment().wall;
    const { counts } = this;
    this.leaderQueues = new LeaderQueues({ shares, monotonic, wall, counts, decideMs });
  }

  get local(): LocalFallback {
    return this.#options.local;
  }

  /**
   * Returns the charge's tracked resource, or null if it cannot be leased. The result is stable until the next lease
   * response.
   */
  resolveResource({ key, limit }: Charge, now: MonotonicMs): HeldResource | null {
    const { capacity, window } = limit;
    const tracked = this.#shares.find(key);
    if (tracked?.quota.limit === capacity && isGranted(tracked.share)) return tracked;
    if (window === NO_WINDOW) return null;
    const quota = toLeasedQuota(capacity, window.unit);
    if (this.untracked.isCountedInStore(key, quota, now) || !this.#shares.track(key, quota, now)) {
      this.untracked.recordCharge(key, now);
      return null;
    }
    const held = this.#shares.find(key) ?? null;
    if (held !== null && !isGranted(held.share)) this.untracked.awaitGrant(key, now);
    return held;
  }

  /**
   * Writes the charge's reading if the result is SPENT or OVER. Refunds and zero-hit checks always have one of these
   * results.
   */
  spend(charge: Charge, held: HeldResource, moment: Moment): SpendResult {
    const { at: now, wall } = moment;
    const { hits } = charge;
    const { share, quota } = held;
    if (charge.isRefund) {
      writeRefundedReading(charge, share, share.refund(hits, now), moment);
      return SpendResult.SPENT;
    }
    if (charge.isPayment === true) return this.#pay(charge, held, moment);
    if (charge.requiresQuota === true && this.#isExhausted(charge, held, moment)) {
      this.reject(charge, held, wall);
      return SpendResult.OVER;
    }
    const result =
      hits === 0 || hits > computeMaxHits(quota)
        ? decideZeroOrOversized(hits)
        : this.#shares.spendHeld(held, hits, now, wall);
    if (result === SpendResult.SPENT) {
      this.counts.results.share += 1;
      writeAllowedReading(charge, held.share, moment);
    } else if (result === SpendResult.OVER) this.reject(charge, held, wall);
    return result;
  }

  /**
   * Records usage that already happened. Hits that the share cannot cover become a debt, to be deducted from it later.
   */
  #pay(charge: Charge, held: HeldResource, moment: Moment): SpendResult {
    const { share } = held;
    if (share.kind === 'count') this.debts.recordUsage(charge, this.#shares, moment);
    else {
      // Rate quotas carry no debt, so only the available tokens are spent.
      const hits = Math.min(charge.hits, share.getTokens(moment.at));
      if (hits > 0) this.#shares.spendHeld(held, hits, moment.at, moment.wall);
    }
    if (this.#isExhausted(charge, held, moment)) {
      this.reject(charge, held, moment.wall);
      charge.appliedHits = charge.hits;
      return SpendResult.OVER;
    }
    this.counts.results.share += 1;
    writeAllowedReading(charge, share, moment);
    return SpendResult.SPENT;
  }

  /** Whether the limit is known to be exhausted. Unpaid debts count as used quota. */
  #isExhausted({ key, limit }: Charge, { share }: HeldResource, moment: Moment): boolean {
    if (share.kind === 'rate') return isGranted(share) && share.getTokens(moment.at) === 0;
    if (share.isKnownOver(moment.at)) return true;
    const availability = share.getAvailability(moment.at);
    const left = availability === null ? limit.capacity : availability.own + availability.free;
    const owed = this.debts.getUnpaidHits(key, moment);
    return owed > 0 && owed >= left;
  }

  reject(charge: Charge, { share }: HeldResource, wall: WallMs): void {
    this.counts.results.over += 1;
    writeRejectedReading(charge, share, wall);
  }

  /**
   * Queries the leader. The listener receives SPENT or OVER with a reading. Without one, it receives EXPIRED, or UNKNOWN
   * if the leader has left the counter to the store.
   */
  queryLeader(charge: Charge, held: HeldResource, listener: LeaderListener): void {
    const { monotonic, decideMs: timeoutMs, isAutoTimeout } = this.#options;
    const deadline = listener.deadlineMs || Infinity;
    const now = monotonic();
    const latest = now + computeTimeoutMs({ timeoutMs, isAutoTimeout }, deadline - now);
    this.leaderQueues.submit(charge.key, held.quota, {
      hits: charge.hits,
      giveUpAt: Math.min(latest, deadline - RESPONSE_MARGIN_MS),
      retry: () => this.#retry(charge, held, listener),
      complete: (result) => listener.onResult(this.#applyLeaderResult(charge, held, result)),
    });
  }

  /** Applies the leader's result. A timeout becomes OVER if the leader already reported the limit as exhausted. */
  #applyLeaderResult(charge: Charge, held: HeldResource, result: SpendResult): SpendResult {
    const { results } = this.counts;
    const moment = this.moment();
    const { at: now, wall } = moment;
    if (result === SpendResult.SPENT) {
      results.leader += 1;
      writeAllowedReading(charge, held.share, moment);
    } else if (result === SpendResult.OVER) this.reject(charge, held, wall);
    else if (result === SpendResult.EXPIRED && this.#isKnownOver(charge, held, now)) {
      results.withheld += 1;
      writeRejectedReading(charge, held.share, wall);
      return SpendResult.OVER;
    }
    return result;
  }

  /**
   * A rejection by the leader stays valid until the window ends or the leader reports otherwise, even if the lease
   * expires.
   */
  #isKnownOver({ key, hits, limit }: Charge, held: HeldResource, now: MonotonicMs): boolean {
    const { share } = this.#shares.find(key) ?? held;
    if (share.kind === 'count' && share.isKnownOver(now)) return true;
    return this.leaderQueues.isKnownOver(key, hits, limit.capacity);
  }

  /**
   * Tries the share again for a waiting charge. If the share is still too small, nothing is recorded, because the
   * charge keeps waiting for the leader.
   */
  #retry(charge: Charge, held: HeldResource, listener: LeaderListener): SpendResult {
    const moment = this.moment();
    const { at: now, wall } = moment;
    const result = this.#shares.retrySpendHeld(held, charge.hits, now, wall);
    if (result !== SpendResult.SPENT) return result;
    this.counts.results.share += 1;
    writeAllowedReading(charge, held.share, moment);
    listener.onSpent();
    return result;
  }

  /** Stops querying the leader. Failure modes then decide every charge that needs the leader. */
  close(): void {
    this.leaderQueues.close();
    this.requests.clear();
  }

  /** Writes the current reading without spending. */
  peek(charge: Charge, { share }: HeldResource, moment: Moment): void {
    writeCurrentReading(charge, share, moment);
  }
}

/** Returns the largest charge that the quota could ever allow. */
function computeMaxHits(quota: Quota): number {
  return quota.kind === 'rate' ? Math.min(quota.burst, quota.limit) : quota.limit;
}

/** A zero-hit check always passes, and an oversized charge never does. */
function decideZeroOrOversized(hits: number): SpendResult {
  return hits === 0 ? SpendResult.SPENT : SpendResult.OVER;
}
