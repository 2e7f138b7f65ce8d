/**
 * Turns the leader's plans for rate quotas into ledger commands, and remembers which quotas need attention. A quota is
 * *unsettled* while it needs replanning: a claim (a replica's reported demand) has changed, or its shares are still
 * changing.
 */

import { getQuotaUnitMs } from '../../core/rules/leased/quota.ts';
import type { WallMs } from '../../core/time.ts';
import type { Claims } from './claims.ts';
import type { Command, SessionId } from './command.ts';
import type { Ledger } from './ledger.ts';
import type { Want } from './message.ts';
import type { QuotaOptions } from './options.ts';
import type { RateAccount } from './rate-account.ts';
import { planRate, type RatePlan } from './rate-plan.ts';
import { isRevoking } from './share.ts';

/** Planning this many claims blocks the event loop for about 6 ms. */
const CLAIMS_PER_TICK_MAX = 3200;
/** The fixed cost of planning one quota, measured in claims. */
const PLAN_OVERHEAD = 10;

export class RatePlanner {
  readonly #options: QuotaOptions;
  readonly #ledger: Ledger;
  readonly #claims: Claims;
  readonly #lastPlans = new Map<string, Omit<RatePlan, 'changes'>>();
  /** In the order in which the quotas are planned next. */
  readonly #unsettled = new Set<string>();

  constructor(options: QuotaOptions, ledger: Ledger, claims: Claims) {
    this.#options = options;
    this.#ledger = ledger;
    this.#claims = claims;
  }

  hasSpare(resource: string): boolean {
    return this.#lastPlans.get(resource)?.hasSpare === true;
  }

  isContended(resource: string): boolean {
    return this.#lastPlans.get(resource)?.isContended === true;
  }

  /**
   * Whether the session's demand exceeds its share, although the last plan covered all demand. The leader must then
   * plan immediately, not at its next tick. Otherwise, the lease response would neither raise the share nor tell the
   * replica to ask again soon.
   */
  isOutgrown({ resource, perSecond }: Want, account: RateAccount, session: SessionId): boolean {
    const demand = (perSecond * getQuotaUnitMs(account.quota)) / 1000;
    return this.hasSpare(resource) && demand > (account.shares.get(session)?.target.rate ?? 0);
  }

  /** Whether shares are about to be raised: the last plan needs the whole quota, but part of it is unallocated. */
  isRaiseDue(resource: string, { free, quota }: RateAccount): boolean {
    return !this.hasSpare(resource) && free.rate > this.#options.hysteresis * quota.limit;
  }

  unsettle(resource: string): void {
    if (this.#ledger.accounts.get(resource)?.kind === 'rate') this.#unsettled.add(resource);
  }

  forget(resource: string): void {
    this.#lastPlans.delete(resource);
  }

  /** Removes and returns as many unsettled quotas as one tick can plan. */
  takeUnsettled(): string[] {
    const taken: string[] = [];
    let cost = 0;
    for (const resource of this.#unsettled) {
      cost += PLAN_OVERHEAD + this.#claims.countClaimants(resource);
      if (cost > CLAIMS_PER_TICK_MAX) break;
      this.#unsettled.delete(resource);
      taken.push(resource);
    }
    return taken;
  }

  plan(
    resource: string,
    account: RateAccount,
    leaderSession: SessionId | null,
    ts: WallMs,
  ): Command[] {
    const { changes, ...summary } = planRate({
      account,
      claims: this.#claims.list(resource),
      isKnown: (session) => this.#claims.isKnown(session),
      leaderSession,
      isAlone: this.#ledger.sessions.size === 1,
      options: this.#options,
    });
    this.#lastPlans.set(resource, summary);
    // Ignore new shares. A ledger at its share maximum rejects them, so the quota would be replanned on every tick.
    const hasExistingShareChanged = changes.some(({ session }) => account.shares.has(session));
    if (hasExistingShareChanged || [...account.shares.values()].some(isRevoking))
      this.unsettle(resource);
    return changes.map(({ kind, session, rate: amount, burst }) => {
      const generation = account.shares.get(session)?.generation ?? 0;
      return { kind, ts, resource, session, generation, amount, burst };
    });
  }
}
