import type { MonotonicMs } from '../../core/time.ts';
import { chargeAfter, risksLockout } from '../../counters/split/lockouts-last.ts';
import { mergeParts } from '../../counters/split/merge-parts.ts';
import { PartGroup, partitionByShard } from '../../counters/split/part-group.ts';
import type { RollbackSender } from '../../counters/split/rollback.ts';
import type {
  Charge,
  ChargeGroup,
  ChargeListener,
  CounterStore,
} from '../../limiter/counter-store.ts';
import type { SpendResult } from '../ledger/spend-result.ts';
import type { LeasedDecider } from './leased-decider.ts';
import { LeasedPart, SHARES_TARGET } from './leased-part.ts';

/** Each charge goes to the inner store (STORE_TARGET) or to this replica's shares (SHARES_TARGET). */
const STORE_TARGET = 0;

export interface LeasedCallDependencies {
  readonly inner: CounterStore;
  readonly decider: LeasedDecider;
  readonly rollbacks: RollbackSender;
  readonly groups: readonly ChargeGroup[];
  readonly listener: ChargeListener;
}

/** A group that contains leased charges, divided into parts by target. */
interface SplitGroup {
  readonly group: ChargeGroup;
  readonly parts: readonly PartGroup[];
}

/**
 * One `CounterStore.charge` call that includes leased charges. It completes once the quota leader and the inner store
 * have responded.
 */
export class LeasedCall implements ChargeListener {
  readonly #deps: LeasedCallDependencies;
  readonly #startedAt: MonotonicMs;
  readonly #splits: SplitGroup[] = [];
  /** Starts at 1, so that synchronous results cannot complete the call before `run` has started all parts. */
  #pendingCount = 1;

  constructor(deps: LeasedCallDependencies) {
    this.#deps = deps;
    this.#startedAt = deps.decider.moment().at;
  }

  /** `firstResult` is the result of spending the first charge from its share, if the caller already tried that. */
  run(firstResult: SpendResult | null = null): void {
    const { inner, groups } = this.#deps;
    const storeGroups: ChargeGroup[] = [];
    for (const group of groups) this.#add(group, storeGroups, firstResult);
    if (storeGroups.length > 0) {
      this.#pendingCount += 1;
      inner.charge(storeGroups, this);
    }
    this.#finishOne();
  }

  onComplete(): void {
    this.#finishOne();
  }

  #add(group: ChargeGroup, storeGroups: ChargeGroup[], firstResult: SpendResult | null): void {
    const targets =
      group.isForcedLocal === true ? null : partitionByShard(group, this.#chooseTarget);
    for (const [target, charges] of targets ?? [])
      if (target === STORE_TARGET) this.#countUnleasableCharges(charges);
    if (targets === null || (targets.length === 1 && targets[0]?.[0] === STORE_TARGET)) {
      storeGroups.push(group);
      return;
    }
    if (targets.length > 1 && risksLockout(group)) {
      this.#chargeSharesFirst(group, new Map(targets));
      return;
    }
    const parts = targets.map(([target, charges]) => {
      if (target === SHARES_TARGET) return this.#decide(group, charges, firstResult);
      const part = new PartGroup(target, charges, group);
      storeGroups.push(part);
      return part;
    });
    if (parts.length > 0) this.#splits.push({ group, parts });
  }

  /** The hits on a counter with `block_for` must not depend on a rollback (lockouts-last.ts). */
  #chargeSharesFirst(group: ChargeGroup, targets: ReadonlyMap<number, readonly Charge[]>): void {
    const { inner, decider } = this.#deps;
    const leased = new LeasedPart(group, targets.get(SHARES_TARGET) ?? [], decider);
    const stored = new PartGroup(STORE_TARGET, targets.get(STORE_TARGET) ?? [], group);
    this.#splits.push({ group, parts: [leased, stored] });
    this.#pendingCount += 1;
    // The store's part waits for the call's other groups to be sent, because payments must precede it.
    const chargeStore = (): void => chargeAfter(inner, stored, [leased], () => this.#finishOne());
    leased.decide(() => queueMicrotask(chargeStore));
  }

  #countUnleasableCharges(charges: readonly Charge[]): void {
    const { counts } = this.#deps.decider;
    for (const charge of charges)
      if (charge.limit.isLeased) counts.recordUntracked(charge, this.#startedAt);
  }

  readonly #chooseTarget = (charge: Charge): number => {
    const { decider } = this.#deps;
    if (!charge.limit.isLeased) return STORE_TARGET;
    return decider.resolveResource(charge, this.#startedAt) === null ? STORE_TARGET : SHARES_TARGET;
  };

  #decide(
    group: ChargeGroup,
    charges: readonly Charge[],
    firstResult: SpendResult | null,
  ): LeasedPart {
    const part = new LeasedPart(group, charges, this.#deps.decider);
    this.#pendingCount += 1;
    part.decide(() => this.#finishOne(), firstResult);
    return part;
  }

  #finishOne(): void {
    this.#pendingCount -= 1;
    if (this.#pendingCount > 0) return;
    for (const split of this.#splits) this.#mergeParts(split);
    this.#deps.listener.onComplete(this.#deps.groups);
  }

  #mergeParts({ group, parts }: SplitGroup): void {
    const { inner, decider, rollbacks } = this.#deps;
    for (const rollback of mergeParts(group, parts)) {
      if (rollback.part instanceof LeasedPart) rollback.part.refund();
      else {
        const times = { startedAt: this.#startedAt, now: decider.moment().at };
        rollbacks.send([rollback], times, () => inner);
      }
    }
  }
}
