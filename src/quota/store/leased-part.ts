/**
 * The leased charges of one group. This replica's share decides each charge if it can. Otherwise the quota leader
 * decides. If the leader does not respond in time, the rule's failure mode applies. In some groups, such as
 * all-or-nothing ones, one rejection causes the other charges to be refunded. Hits granted by the leader cannot be
 * refunded, so they are lost until the window ends.
 *
 * Requests are deduplicated by ID. If the original is still waiting for the leader, failure modes decide the duplicate,
 * which is not charged.
 */

import { isOver } from '../../core/verdict/reading.ts';
import { buildRetryKey, changeCount, isDependent } from '../../counters/groups.ts';
import { PartGroup } from '../../counters/split/part-group.ts';
import {
  type Charge,
  type ChargeGroup,
  ChargePolicy,
  type StoreFailure,
} from '../../limiter/counter-store.ts';
import type { HeldResource } from '../ledger/holder.ts';
import type { Moment } from '../ledger/lease-clock.ts';
import { SpendResult } from '../ledger/spend-result.ts';
import { applyFailureModes } from './failure-modes.ts';
import type { LeasedDecider } from './leased-decider.ts';
import type { RequestState } from './leased-requests.ts';
import type { OwedHits } from './local-debts.ts';
import type { Share } from './reading.ts';

/** The `shard` of a part with leased charges. A part for the inner store has shard 0. */
export const SHARES_TARGET = 1;

const NO_LEASE_FAILURE: StoreFailure = {
  code: 'lease',
  text: 'global quota unavailable: the local share is exhausted or expired, and the quota leader did not respond in time',
};

interface SpentHits {
  readonly share: Share;
  /** Identifies the window in which the hits were spent. Always 0 for a rate (per-second) quota. */
  readonly window: number;
  readonly hits: number;
}

interface LeasedCharge {
  readonly charge: Charge;
  readonly held: HeldResource;
  /** Hits spent from the local share, or null. */
  spent: SpentHits | null;
  /** Hits that the failure mode allowed, to be deducted from the share later. */
  owed: OwedHits | null;
  /** Hits that the store counted, because the leader left the counter to it while the charge was waiting. */
  storedHits: number;
  result: SpendResult;
}

export class LeasedPart extends PartGroup {
  readonly #decider: LeasedDecider;
  readonly #entries: LeasedCharge[] = [];
  readonly #moment: Moment;
  /** The deduplication key, or '' if the request has no ID. */
  readonly #requestKey: string;
  #requestState: RequestState = 'new';
  /** Starts at 1, so that synchronous results cannot call `onDone` before `decide` has sent all queries. */
  #pendingCount = 1;
  #onDone: () => void = () => {};

  /** `decider.resolveResource` must return a resource for every charge. */
  constructor(group: ChargeGroup, charges: readonly Charge[], decider: LeasedDecider) {
    super(SHARES_TARGET, charges, group);
    this.#decider = decider;
    this.#moment = decider.moment();
    this.#requestKey = group.requestId === '' ? '' : buildRetryKey(this);
  }

  /**
   * Calls `onDone` once, synchronously unless the leader is queried. `firstResult` is the result of spending the first
   * charge from its share, if that was already tried.
   */
  decide(onDone: () => void, firstResult: SpendResult | null = null): void {
    this.#onDone = onDone;
    for (const charge of this.charges) {
      const held = this.#decider.resolveResource(charge, this.#moment.at) as HeldResource;
      this.#entries.push({
        charge,
        held,
        spent: null,
        owed: null,
        storedHits: 0,
        result: SpendResult.UNKNOWN,
      });
    }
    if (this.#requestKey === '' || this.#beginRequest()) {
      this.#spendAll(firstResult);
      // If one rejection has already canceled the group, the leader is not needed.
      if (!isDependent(this) || !this.#isGroupRejected()) this.#queryLeader();
    }
    this.#finishOne();
  }

  /** Refunds the hits spent from shares, and cancels the `owed` hits. The caller updates the readings. */
  refund(): void {
    const moment = this.#decider.moment();
    for (const entry of this.#entries) {
      const { charge, spent, owed, storedHits } = entry;
      if (spent !== null && isRefundable(spent)) spent.share.refund(spent.hits, moment.at);
      if (owed !== null) this.#decider.debts.cancel(owed, moment);
      if (storedHits > 0) changeCount(this.#decider.store, charge, charge.limit, -storedHits);
      entry.storedHits = 0;
      entry.spent = null;
      entry.owed = null;
    }
    if (this.#requestKey !== '') this.#decider.requests.forget(this.#requestKey);
  }

  /** Returns false for a duplicate request. If the original was decided, its readings are reused. */
  #beginRequest(): boolean {
    const { wall } = this.#moment;
    for (const { charge, held } of this.#entries) {
      this.#decider.peek(charge, held, this.#moment);
    }
    this.#requestState = this.#decider.requests.begin(this.#requestKey, this.charges, wall);
    if (this.#requestState === 'decided') {
      for (const entry of this.#entries) {
        entry.charge.left = -1;
        entry.result = isOver(entry.charge) ? SpendResult.OVER : SpendResult.SPENT;
      }
    }
    return this.#requestState === 'new';
  }

  #spendAll(firstResult: SpendResult | null): void {
    let knownResult = firstResult;
    for (const entry of this.#entries) {
      recordSpend(
        entry,
        knownResult ?? this.#decider.spend(entry.charge, entry.held, this.#moment),
      );
      knownResult = null;
    }
  }

  #queryLeader(): void {
    for (const entry of this.#entries) {
      if (hasDecision(entry)) continue;
      this.#pendingCount += 1;
      this.#decider.queryLeader(entry.charge, entry.held, {
        deadlineMs: this.deadlineMs,
        onSpent: () => {
          recordSpend(entry, SpendResult.SPENT);
          this.#finishOne();
        },
        onResult: (result) => {
          entry.result = result;
          if (result === SpendResult.UNKNOWN) this.#chargeStore(entry);
          else this.#finishOne();
        },
      });
    }
  }

  /** If the store fails, the charge stays undecided. */
  #chargeStore(entry: LeasedCharge): void {
    const { charge } = entry;
    const { store, counts, untracked } = this.#decider;
    const { at: now } = this.#decider.moment();
    counts.recordUntracked(charge, now);
    untracked.recordCharge(charge.key, now);
    // The store would not count the retry of a request that it remembers, even if `refund` has removed its hits.
    const { policy, deadlineMs } = this;
    const requestId = policy === ChargePolicy.ALL ? this.requestId : '';
    const group: ChargeGroup = { charges: [charge], policy, deadlineMs, requestId, failure: null };
    const onComplete = (): void => {
      if (group.failure === null) {
        entry.result = isOver(charge) ? SpendResult.OVER : SpendResult.SPENT;
        entry.storedHits = charge.appliedHits;
      }
      this.#finishOne();
    };
    store.charge([group], { onComplete });
  }

  #finishOne(): void {
    this.#pendingCount -= 1;
    if (this.#pendingCount > 0) return;
    if (this.#requestState !== 'decided') this.#finalize();
    if (this.#requestKey !== '' && this.#requestState === 'new') {
      const isDecided = this.#entries.every(hasDecision);
      this.#decider.requests.end(this.#requestKey, this.charges, this.#moment.wall, isDecided);
    }
    this.#onDone();
  }

  #finalize(): void {
    const wasRejected = isDependent(this) && this.#isGroupRejected();
    if (!wasRejected) this.#degrade();
    if (isDependent(this) && (wasRejected || this.#isGroupRejected())) this.#undo();
    else if (this.failure !== null && this.policy === ChargePolicy.ALL_OR_NOTHING) {
      this.failure = NO_LEASE_FAILURE;
      this.#undo();
    }
  }

  /** Whether a rejected charge cancels the others. */
  #isGroupRejected(): boolean {
    return this.#entries.some((entry) => isRejected(entry) && entry.charge.isBinding);
  }

  /** Calls `refund`, and updates the readings of charges that were not rejected. Refund charges stay applied. */
  #undo(): void {
    this.refund();
    const moment = this.#decider.moment();
    for (const entry of this.#entries) {
      if (entry.charge.isRefund || isRejected(entry)) continue;
      this.#decider.peek(entry.charge, entry.held, moment);
    }
  }

  /** Applies failure modes to the undecided charges. */
  #degrade(): void {
    const undecided = this.#entries.filter((entry) => !hasDecision(entry));
    if (undecided.length === 0) return;
    const { local, counts, debts } = this.#decider;
    const { at: now } = this.#decider.moment();
    const { hasReadings, isRepeat } = applyFailureModes(undecided, this, { local, now });
    // If the original request is still waiting, only the original is charged.
    const isCharged = !isRepeat && this.#requestState !== 'waiting';
    for (const entry of undecided) {
      const { charge } = entry;
      counts.recordDegraded(charge.limit.failureMode);
      if (isCharged) entry.owed = debts.recordDegraded(charge, this.#moment);
      // `mergeParts` recomputes rejections from `before`, so a rejected charge must have `before` at the limit.
      if (isOver(charge)) charge.before = charge.limit.capacity;
    }
    if (hasReadings) return;
    const failed = undecided.flatMap(({ charge }) => (charge.degraded === null ? [charge] : []));
    const part = new PartGroup(SHARES_TARGET, failed, this);
    part.failure = NO_LEASE_FAILURE;
    this.failure = { ...NO_LEASE_FAILURE, parts: [part] };
  }
}

/** Records the result of spending from the local share. */
function recordSpend(entry: LeasedCharge, result: SpendResult): void {
  const { charge, held } = entry;
  entry.result = result;
  if (result !== SpendResult.SPENT || charge.isRefund) return;
  const { share } = held;
  entry.spent = { share, window: getWindow(share), hits: charge.hits };
}

/**
 * Whether the share is still in the window in which the hits were spent. If the share was discarded since, refunding to
 * it is harmless.
 */
function isRefundable({ share, window }: SpentHits): boolean {
  return getWindow(share) === window;
}

/** Returns 0 for a rate quota, which has no windows. */
function getWindow(share: Share): number {
  return share.kind === 'count' ? share.window : 0;
}

/** Whether the share or the leader decided the charge. */
function hasDecision({ result }: Pick<LeasedCharge, 'result'>): boolean {
  return result === SpendResult.SPENT || result === SpendResult.OVER;
}

function isRejected({ charge, result }: LeasedCharge): boolean {
  if (hasDecision({ result })) return result === SpendResult.OVER;
  return charge.degraded !== null && isOver(charge);
}
