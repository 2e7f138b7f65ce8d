/**
 * Tracks debts: hits of a leased limit that were used without a share. Either a failure mode allowed them, or they were
 * reported after the response. Once this replica has a share, it pays the debt from that share. Other replicas then
 * cannot allow the same hits again in that window. Per-second limits carry no debt, because it would be obsolete within
 * a second.
 *
 * Hits allowed by mode `local` stay in the in-process counter until they are paid. From then on, the quota ledger
 * counts them.
 */

import { RESOURCES_MAX } from '../../core/rules/leased/bounds.ts';
import { toLeasedQuota } from '../../core/rules/leased/quota.ts';
import type { Limit } from '../../core/rules/limit.ts';
import { Unit } from '../../core/rules/unit.ts';
import type { WallMs } from '../../core/time.ts';
import type { Charge, CounterName } from '../../limiter/counter-store.ts';
import type { HeldCount } from '../ledger/held-count.ts';
import type { HeldResource } from '../ledger/holder.ts';
import type { Moment } from '../ledger/lease-clock.ts';
import { SpendResult } from '../ledger/spend-result.ts';
import type { LeasedShares } from './leased-shares.ts';

/** There is at most one debt for each counter that this replica tracks. */
const DEBTS_MAX = RESOURCES_MAX;

/** The combined debt of one counter in one window. */
interface Debt {
  readonly name: CounterName;
  readonly limit: Limit;
  readonly windowEnd: WallMs;
  /** Unpaid hits. */
  hits: number;
  /** The part of `hits` that is also in the in-process counter. */
  localHits: number;
  paid: PaidHits | null;
}

/** The part of a debt that was deducted from a share, and the share's window at that time. */
interface PaidHits {
  readonly share: HeldCount;
  readonly window: WallMs;
  hits: number;
}

/** One charge's part of a debt. */
export interface OwedHits {
  readonly debt: Debt;
  readonly hits: number;
}

type Shares = Pick<LeasedShares, 'find' | 'track' | 'retrySpendHeld'>;

export type ChangeCounter = (name: CounterName, limit: Limit, hits: number) => void;

export class LocalDebts {
  readonly #debts = new Map<string, Debt>();
  readonly #decrementLocal: ChangeCounter;
  /** Total hits of debts that were paid. */
  paidHits = 0;
  /** Total hits never paid, because their window ended or there were too many debts. */
  lostHits = 0;

  constructor(decrementLocal: ChangeCounter = () => {}) {
    this.#decrementLocal = decrementLocal;
  }

  /** Records a debt if the failure mode allowed the charge. Returns null if nothing is owed. */
  recordDegraded(charge: Charge, moment: Moment): OwedHits | null {
    if (!wasAllowed(charge)) return null;
    const { hits, limit } = charge;
    return this.#record(charge, moment, limit.failureMode === 'local' ? hits : 0);
  }

  /** Records a cost reported after the response as a debt, and pays as much as the share covers. */
  recordUsage(payment: Charge, shares: Shares, moment: Moment): void {
    const owed = this.#record(payment, moment, 0);
    if (owed !== null) this.#pay(owed.debt, shares, moment);
  }

  /** Returns the counter's unpaid hits in the current window. */
  getUnpaidHits(key: string, { wall }: Moment): number {
    const debt = this.#debts.get(key);
    return debt !== undefined && wall < debt.windowEnd ? debt.hits : 0;
  }

  #record(charge: Charge, { wall }: Moment, localHits: number): OwedHits | null {
    const { key, scope, suffix, limit, hits } = charge;
    const { window } = limit;
    if (window.unit === Unit.SECOND) return null;
    const windowEnd = window.findEnd(wall);
    const existing = this.#debts.get(key);
    if (existing?.windowEnd === windowEnd) {
      existing.hits += hits;
      existing.localHits += localHits;
      return { debt: existing, hits };
    }
    if (existing === undefined && this.#debts.size >= DEBTS_MAX) {
      this.lostHits += hits;
      return null;
    }
    if (existing !== undefined) this.#writeOff(existing);
    const name = { key, scope, suffix };
    const debt: Debt = { name, limit, windowEnd, hits, localHits, paid: null };
    this.#debts.set(key, debt);
    return { debt, hits };
  }

  /** Call this after each lease response, which may have increased the shares. */
  pay(shares: Shares, moment: Moment): void {
    for (const debt of this.#debts.values()) this.#pay(debt, shares, moment);
  }

  #pay(debt: Debt, shares: Shares, moment: Moment): void {
    const held = moment.wall < debt.windowEnd ? findOrTrack(shares, debt, moment) : undefined;
    if (held === undefined) {
      this.#writeOff(debt);
      return;
    }
    const hits = payFromShare(shares, held, debt.hits, moment);
    if (hits > 0) this.#recordPaid(debt, held.share as HeldCount, hits);
    if (debt.hits === 0) this.#debts.delete(debt.name.key);
  }

  /** Lists the counters with a debt that the quota leader has left to the inner store. */
  listExcluded(shares: LeasedShares, { at: now }: Moment): string[] {
    const keys: string[] = [];
    for (const [key, { limit }] of this.#debts) {
      if (shares.find(key) !== undefined) continue;
      if (shares.roster.isExcluded(key, limit.window.unit, now)) keys.push(key);
    }
    return keys;
  }

  /** Transfers the debt when its counter moves to the inner store. */
  transfer(key: string, { wall }: Moment, chargeStore: ChangeCounter): void {
    const debt = this.#debts.get(key);
    if (debt === undefined) return;
    const { name, limit, hits, windowEnd } = debt;
    if (wall >= windowEnd) {
      this.#writeOff(debt);
      return;
    }
    this.#adjust(debt, -hits);
    this.#debts.delete(key);
    this.paidHits += hits;
    chargeStore(name, limit, hits);
  }

  /** Cancels a rejected request's debt, and refunds any part that the share already paid. */
  cancel({ debt, hits }: OwedHits, { at: now }: Moment): void {
    const { paid } = debt;
    const unpaid = Math.min(hits, debt.hits);
    this.#adjust(debt, -unpaid);
    if (debt.hits === 0 && this.#debts.get(debt.name.key) === debt)
      this.#debts.delete(debt.name.key);
    if (paid === null || paid.window !== paid.share.window) return;
    const refunded = Math.min(hits - unpaid, paid.hits);
    paid.hits -= refunded;
    paid.share.refund(refunded, now);
  }

  #recordPaid(debt: Debt, share: HeldCount, hits: number): void {
    const { window } = share;
    this.paidHits += hits;
    this.#adjust(debt, -hits);
    if (debt.paid?.share === share && debt.paid.window === window) debt.paid.hits += hits;
    else debt.paid = { share, window, hits };
  }

  /** Reduces the debt and the in-process counter. `change` must not be positive. */
  #adjust(debt: Debt, change: number): void {
    debt.hits += change;
    const localHits = Math.min(debt.localHits, -change);
    debt.localHits -= localHits;
    if (localHits > 0) this.#decrementLocal(debt.name, debt.limit, localHits);
  }

  #writeOff(debt: Debt): void {
    this.lostHits += debt.hits;
    debt.hits = 0;
    this.#debts.delete(debt.name.key);
  }
}

/** Whether the failure mode allowed the hits. Mode `open` allows them without changing the reading. */
function wasAllowed({ limit, isRefund, hits, appliedHits }: Charge): boolean {
  return !isRefund && (limit.failureMode === 'open' ? hits : appliedHits) > 0;
}

/** Tracks the resource again if it was dropped for being idle. */
function findOrTrack(
  shares: Shares,
  { name: { key }, limit }: Debt,
  { at: now }: Moment,
): HeldResource | undefined {
  const held = shares.find(key);
  if (held !== undefined) return held;
  const quota = toLeasedQuota(limit.capacity, limit.window.unit);
  return shares.track(key, quota, now) ? shares.find(key) : undefined;
}

/**
 * Pays what the share covers, and returns the hits paid. If the share is too small, the attempt makes this replica
 * request more from the quota leader.
 */
function payFromShare(
  shares: Shares,
  held: HeldResource,
  hits: number,
  { at: now, wall }: Moment,
): number {
  const { share } = held;
  if (share.kind !== 'count') return 0;
  const availability = share.getAvailability(now);
  const payable =
    availability === null ? hits : Math.min(hits, availability.own + availability.free);
  if (payable === 0) return 0;
  const result = shares.retrySpendHeld(held, payable, now, wall);
  if (result === SpendResult.SPENT) return payable;
  return result === SpendResult.EXPIRED ? 0 : share.spendUpTo(payable, now);
}
