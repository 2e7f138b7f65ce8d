/**
 * A CounterStore decorator that decides leased limits in memory from this replica's shares, usually before `charge`
 * returns. All other charges go to the inner store unchanged. So do leased charges, if the quota ledger does not own
 * their counter.
 *
 * Most deployments have no leased limits, so the lease code is loaded lazily. It is passed to `enableLeases` before the
 * first leased limit becomes active.
 */

import { CounterStoreDecorator } from '../../counters/counter-store-decorator.ts';
import { RollbackSender } from '../../counters/split/rollback.ts';
import type { Charge, ChargeGroup, ChargeListener } from '../../limiter/counter-store.ts';
import { SpendResult } from '../ledger/spend-result.ts';
import { LeasedCounts } from './leased-counts.ts';
import type { LeasedDecider } from './leased-decider.ts';

export interface Leases {
  readonly decider: LeasedDecider;
  /**
   * Charges groups that include leased charges. `firstResult` is the result of spending the first charge from its
   * share, if that was already tried.
   */
  readonly call: (
    groups: readonly ChargeGroup[],
    listener: ChargeListener,
    firstResult: SpendResult | null,
  ) => void;
}

const NO_COUNTS = new LeasedCounts();

export class LeasedCounterStore extends CounterStoreDecorator {
  readonly rollbacks = new RollbackSender();
  #leases: Leases | null = null;

  enableLeases(leases: Leases): void {
    this.#leases = leases;
  }

  get counts(): LeasedCounts {
    return this.#leases?.decider.counts ?? NO_COUNTS;
  }

  /** Hits allowed without a share: `paid` were later deducted from a share, and `lost` never were. */
  get localHits(): { readonly paid: number; readonly lost: number } {
    const debts = this.#leases?.decider.debts;
    return { paid: debts?.paidHits ?? 0, lost: debts?.lostHits ?? 0 };
  }

  /** Number of leased counters that were charged in the inner store during the last minute. */
  get untrackedResources(): number {
    const decider = this.#leases?.decider;
    return decider?.untracked.countCharged(decider.moment().at) ?? 0;
  }

  /** Number of charges waiting for the leader. */
  get waitingCount(): number {
    return this.#leases?.decider.leaderQueues.waitingCount ?? 0;
  }

  /** Applies failure modes to the charges that are waiting for the leader, then closes the inner store. */
  override close(): Promise<void> {
    this.#leases?.decider.close();
    return this.inner.close();
  }

  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    const leases = this.#leases;
    if (leases === null) {
      this.inner.charge(groups, listener);
      return;
    }
    if (groups.length === 1) {
      const { charges, isForcedLocal, requestId } = groups[0] as ChargeGroup;
      if (charges.length === 1) {
        const charge = charges[0] as Charge;
        if (charge.limit.isLeased && isForcedLocal !== true && requestId === '') {
          this.#chargeOne(charge, groups, listener, leases);
          return;
        }
        if (!charge.limit.isLeased) {
          this.inner.charge(groups, listener);
          return;
        }
      }
    }
    if (groups.some(hasLeasedCharge)) leases.call(groups, listener, null);
    else this.inner.charge(groups, listener);
  }

  /** The fast path for a single charge, which the share can usually decide. */
  #chargeOne(
    charge: Charge,
    groups: readonly ChargeGroup[],
    listener: ChargeListener,
    { decider, call }: Leases,
  ): void {
    const moment = decider.moment();
    const held = decider.resolveResource(charge, moment.at);
    if (held === null) {
      decider.counts.recordUntracked(charge, moment.at);
      decider.store.charge(groups, listener);
      return;
    }
    const result = decider.spend(charge, held, moment);
    if (result === SpendResult.SPENT || result === SpendResult.OVER) {
      (groups[0] as ChargeGroup).failure = null;
      listener.onComplete(groups);
    } else call(groups, listener, result);
  }
}

function hasLeasedCharge({ charges }: ChargeGroup): boolean {
  return charges.some(({ limit }) => limit.isLeased);
}
