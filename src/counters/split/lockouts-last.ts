/**
 * Charges counters with `block_for` after the other counters of a request that spans shards.
 *
 * Shards are normally charged concurrently, and rolled back if one rejects the request (merge-parts.ts). Until then, a
 * counter holds hits that the client never used. During a burst, those hits can exhaust a large limit and lock out a
 * client that is far below it. So a counter with `block_for` is charged only after the other limits have allowed the
 * request. Longer lockouts come later, so only a limit with a lockout at least as long can still cause a rollback.
 */
import type { MonotonicMs } from '../../core/time.ts';
import {
  type Charge,
  type ChargeGroup,
  type ChargeListener,
  ChargePolicy,
  type CounterStore,
} from '../../limiter/counter-store.ts';
import { CounterStoreDecorator } from '../counter-store-decorator.ts';
import { copyCharge, createInternalGroup, isDependent } from '../groups.ts';
import { isPartOver, mergeParts } from './merge-parts.ts';
import { PartGroup, partitionByShard } from './part-group.ts';
import type { RollbackSender } from './rollback.ts';

export interface LockoutsLastOptions {
  readonly inner: CounterStore;
  /** Counters with equal results are charged atomically. */
  readonly findShard: (charge: Charge) => string;
  readonly rollbacks: RollbackSender;
  readonly monotonic: () => MonotonicMs;
}

export class LockoutsLastStore extends CounterStoreDecorator {
  readonly #options: LockoutsLastOptions;

  constructor(options: LockoutsLastOptions) {
    super(options.inner);
    this.#options = options;
  }

  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    if (groups.some(this.#needsStages)) this.#chargeBatch(groups, listener);
    else this.inner.charge(groups, listener);
  }

  readonly #needsStages = (group: ChargeGroup): boolean =>
    group.charges.length > 1 &&
    risksLockout(group) &&
    new Set(group.charges.map(this.#options.findShard)).size > 1;

  #chargeBatch(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    const staged = groups.filter(this.#needsStages);
    const others = groups.filter((group) => !staged.includes(group));
    let pendingCalls = staged.length + Math.min(1, others.length);
    const onComplete = (): void => {
      pendingCalls -= 1;
      if (pendingCalls === 0) listener.onComplete(groups);
    };
    // A request's payments precede its other charges, and are never staged.
    if (others.length > 0) this.inner.charge(others, { onComplete });
    for (const group of staged) this.#chargeInStages(group, onComplete);
  }

  #chargeInStages(group: ChargeGroup, done: () => void): void {
    const { inner, rollbacks, monotonic } = this.#options;
    const startedAt = monotonic();
    const stages = partitionByShard(group, (charge) => findLockoutMs(group, charge))
      .toSorted(([a], [b]) => a - b)
      .map(([, charges], index) => new PartGroup(index, charges, group));
    const chargeStage = (index: number): void => {
      const stage = stages[index];
      if (stage !== undefined) {
        chargeAfter(inner, stage, stages.slice(0, index), () => chargeStage(index + 1));
        return;
      }
      if (stages.length > 0)
        rollbacks.send(mergeParts(group, stages), { startedAt, now: monotonic() }, () => inner);
      done();
    };
    chargeStage(0);
  }
}

/** Whether hits that are later rolled back could start a lockout. */
export function risksLockout(group: ChargeGroup): boolean {
  return isDependent(group) && group.charges.some(({ limit, hits }) => limit.lockoutMs * hits > 0);
}

/** All charges of one counter must share a stage, because they add up. */
function findLockoutMs({ charges }: ChargeGroup, { key }: Charge): number {
  return Math.max(...charges.map((other) => (other.key === key ? other.limit.lockoutMs : 0)));
}

/**
 * Charges `part` after the `earlier` parts of its group have completed. If one of those cancels the request, the
 * counters of `part` are only read. The caller must then call `mergeParts`.
 */
export function chargeAfter(
  store: Pick<CounterStore, 'charge'>,
  part: ChargeGroup,
  earlier: readonly ChargeGroup[],
  done: () => void,
): void {
  const { charges, policy, deadlineMs } = part;
  const charge = (): void => store.charge([part], { onComplete: done });
  const isCanceled = earlier.some((other) =>
    other.failure === null ? isPartOver(other, policy) : policy === ChargePolicy.ALL_OR_NOTHING,
  );
  // A refund applies even if the request is rejected.
  if (!isCanceled || charges.some(({ isRefund }) => isRefund)) {
    charge();
    return;
  }
  const reads = charges.map((each) => Object.assign(copyCharge(each, 0), { requiresQuota: false }));
  const group = createInternalGroup(reads, { deadlineMs });
  const onComplete = (): void => {
    for (const [index, { before, after, resetMs, degraded }] of reads.entries())
      Object.assign(charges[index] as Charge, { before, after, appliedHits: 0, resetMs, degraded });
    part.failure = group.failure && { code: group.failure.code, text: group.failure.text };
    // A part that exceeds its own limit needs no rollback, and only the store knows its retry delay.
    if (part.failure === null && isPartOver(part, policy)) charge();
    else done();
  };
  store.charge([group], { onComplete });
}
