/**
 * Rolls back parts of a group that was split across servers. If one server rejects its part of a request, the readings
 * from the other servers are rewritten as if nothing was charged, and their hits are refunded asynchronously.
 *
 * A refund that fails is retried (`RollbackSender.retry`). If a failure mode decided the request, the refund is tried
 * once instead. The request's hits are then replayed only if the refund succeeded, or they would count twice.
 */
import { isConcurrencyWindow } from '../../core/rules/window.ts';
import type { MonotonicMs } from '../../core/time.ts';
import {
  type Charge,
  type ChargeGroup,
  type ChargeOutcome,
  ChargePolicy,
  type CounterStore,
  type StoreFailure,
} from '../../limiter/counter-store.ts';
import { subtractHits, toReportedCount } from '../count.ts';
import { DeferredOutcome } from '../deferred-outcome.ts';
import { createBackgroundGroup, createInternalCharge, createInternalGroup } from '../groups.ts';

/** The local clock and the store's clock are each rounded to a millisecond. */
const CLOCK_ROUNDING_MS = 2;

/** Maps the outcome of a refund to the outcome of its charge. */
const OUTCOME_AFTER_REFUND: Readonly<Record<ChargeOutcome, ChargeOutcome>> = {
  applied: 'not-applied',
  'not-applied': 'applied',
  unknown: 'unknown',
};

export class Rollback<Part extends ChargeGroup> {
  readonly part: Part;
  /** For each charge, a refund of exactly the hits that it added, which may be 0. */
  readonly #refunds: readonly Charge[];
  /** For each refund, whether its charge still counts. Empty unless the part was reported as failed. */
  #outcomes: readonly DeferredOutcome[] = [];

  /** Rewrites the part's readings as if it had not been applied. */
  constructor(part: Part) {
    this.part = part;
    this.#refunds = part.charges.map(createRefund);
    revertReadings(part.charges);
  }

  get hits(): number {
    return sumHits(this.#refunds);
  }

  /** Whether a failed refund may be sent again. If the part was reported as failed, its hits stand in for their replay. */
  mayRetry({ charges }: ChargeGroup): boolean {
    return (
      this.#outcomes.length === 0 || charges.every(({ limit }) => isConcurrencyWindow(limit.window))
    );
  }

  /** Reports the part as failed. Returns one group per charge, because each refund has its own outcome. */
  fail(failure: StoreFailure): ChargeGroup[] {
    this.#outcomes = this.#refunds.map(({ hits }) => {
      const outcome = new DeferredOutcome();
      if (hits === 0) outcome.resolve('not-applied');
      return outcome;
    });
    return this.part.charges.map((charge, index) =>
      createInternalGroup([charge], {
        policy: this.part.policy,
        failure: { ...failure, outcome: this.#outcomes[index] as DeferredOutcome },
      }),
    );
  }

  /** Resolves the outcomes from the completed groups of `createGroups`. */
  resolveOutcomes(groups: readonly ChargeGroup[]): void {
    for (const [index, outcome] of this.#outcomes.entries()) {
      const refund = this.#refunds[index] as Charge;
      const group = groups.find(({ charges }) => charges.includes(refund));
      if (group?.failure === null) outcome.resolve('not-applied');
      else if (group?.failure.outcome === undefined) outcome.resolve('applied');
      else group.failure.outcome.onKnown((result) => outcome.resolve(OUTCOME_AFTER_REFUND[result]));
    }
  }

  /**
   * Returns the refunds for a part that was sent at or after `startedAt`. A refund must not reach the next window. With
   * an idempotency key (`requestId`), the store checks the window itself. Otherwise each refund gets a deadline: the
   * earliest possible end of its window (`startedAt + resetMs`), minus a margin. The margin covers the round trip (`now
   * - startedAt`), because the estimate of the store's clock may be off by that much.
   */
  createGroups(startedAt: MonotonicMs, now: MonotonicMs): ChargeGroup[] {
    const { requestId } = this.part;
    if (requestId !== '') {
      return [
        createInternalGroup(this.#refunds, {
          policy: ChargePolicy.ROLLBACK,
          isBackground: true,
          requestId,
        }),
      ];
    }
    const margin = now - startedAt + CLOCK_ROUNDING_MS;
    return this.#refunds
      .filter(({ hits }) => hits > 0)
      .map((charge) => createBackgroundGroup([charge], startedAt + charge.resetMs - margin))
      .filter(({ deadlineMs }) => deadlineMs > now);
  }
}

/** `startedAt` is the earliest time at which the charges may have been applied. */
export interface RollbackTimes {
  readonly startedAt: MonotonicMs;
  readonly now: MonotonicMs;
}

/** Sends rollbacks and counts their outcomes. */
export class RollbackSender {
  refundedHits = 0;
  /** Hits whose refund was too late for the window, failed, or had an unknown outcome. */
  lostHits = 0;
  /** Takes over a failed refund. Returns true if it will retry. */
  retry: ((failed: ChargeGroup) => boolean) | null = null;

  /**
   * Sends each rollback to the store of its part. Call this before notifying the listener, so that the refunds precede
   * the caller's next charge.
   */
  send<Part extends ChargeGroup>(
    rollbacks: readonly Rollback<Part>[],
    { startedAt, now }: RollbackTimes,
    findStore: (part: Part) => Pick<CounterStore, 'charge'> | undefined,
  ): void {
    for (const rollback of rollbacks) {
      const groups = rollback.createGroups(startedAt, now);
      // Refunds that are already too late are not sent.
      this.lostHits += rollback.hits - sumGroupHits(groups);
      const onComplete = (): void => {
        this.#countHits(groups, rollback);
        rollback.resolveOutcomes(groups);
      };
      if (groups.length === 0) onComplete();
      else findStore(rollback.part)?.charge(groups, { onComplete });
    }
  }

  #countHits(groups: readonly ChargeGroup[], rollback: Rollback<ChargeGroup>): void {
    for (const group of groups) {
      if (group.failure === null) this.refundedHits += sumHits(group.charges);
      else if (!rollback.mayRetry(group) || this.retry?.(group) !== true)
        this.lostHits += sumHits(group.charges);
    }
  }
}

/** Returns each counter's count before its first charge. */
export function collectInitialCounts(charges: readonly Charge[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { key, before } of charges) if (!counts.has(key)) counts.set(key, before);
  return counts;
}

function sumGroupHits(groups: readonly ChargeGroup[]): number {
  return groups.reduce((sum, { charges }) => sum + sumHits(charges), 0);
}

function sumHits(charges: readonly Charge[]): number {
  return charges.reduce((sum, { hits }) => sum + hits, 0);
}

function createRefund(charge: Charge): Charge {
  const { limit, appliedHits, resetMs, slot = 0 } = charge;
  const { window } = limit;
  const refund = createInternalCharge(charge, limit, Math.max(0, appliedHits));
  // A concurrency slot can be released until it expires.
  refund.resetMs = isConcurrencyWindow(window) ? window.lengthMs : resetMs;
  refund.isRefund = true;
  refund.slot = slot;
  return refund;
}

/** Rewrites the readings as if no hits had been added. Refunds in the group stay applied. */
function revertReadings(charges: readonly Charge[]): void {
  const counts = collectInitialCounts(charges);
  for (const charge of charges) {
    const before = counts.get(charge.key) as number;
    // Releasing a slot that has expired frees nothing.
    const refunded = isConcurrencyWindow(charge.limit.window) ? -charge.appliedHits : charge.hits;
    charge.before = before;
    const count = charge.isRefund ? subtractHits(before, refunded) : before;
    charge.after = toReportedCount(count, charge);
    charge.appliedHits = count - before;
    if (charge.slot !== undefined && !charge.isRefund) charge.slot = 0;
    counts.set(charge.key, count);
  }
}
