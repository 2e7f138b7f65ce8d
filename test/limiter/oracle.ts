/**
 * A simple, slow model of all kinds of limits. It knows nothing about stores, keys, batches or scripts. Time is passed
 * in, and never goes back.
 */
export interface ModelLimit {
  readonly kind: 'fixed' | 'sliding_window' | 'token_bucket' | 'concurrent';
  /** Per `lengthMs`, or concurrently. */
  readonly requests: number;
  /** The burst of a bucket, otherwise `requests`. */
  readonly capacity: number;
  readonly lengthMs: number;
  readonly isShadow: boolean;
  /** `block_for`, or 0. */
  readonly lockoutMs: number;
}

export interface ModelRule {
  readonly limits: readonly ModelLimit[];
  /** `charge: all` */
  readonly countsRejected: boolean;
}

export interface ModelDescriptor {
  readonly rule: ModelRule;
  readonly value: string;
  /** Null for the default cost of 1. */
  readonly hits: number | null;
  readonly isRefund: boolean;
}

/** `over`, or the remaining quota. */
export type LimitResult = 'over' | number;

/** Hits by time slice. A fixed window is one slice, and other windows advance by a twentieth of their length. */
class Window {
  readonly #limit: ModelLimit;
  readonly #slices = new Map<number, number>();

  constructor(limit: ModelLimit) {
    this.#limit = limit;
  }

  count(now: number): number {
    const isFixed = this.#limit.kind === 'fixed';
    const slice = this.#computeSlice(now);
    for (const old of this.#slices.keys()) {
      if (old < slice - (isFixed ? 0 : 20)) this.#slices.delete(old);
    }
    return [...this.#slices.values()].reduce((sum, hits) => sum + hits, 0);
  }

  add(hits: number, now: number): void {
    const slice = this.#computeSlice(now);
    this.#slices.set(slice, (this.#slices.get(slice) ?? 0) + hits);
  }

  /** Removes the newest hits by default, or the oldest concurrency slots. */
  take(hits: number, isLatestFirst = this.#limit.kind !== 'concurrent'): void {
    const slices = [...this.#slices.keys()].sort((a, b) => (isLatestFirst ? b - a : a - b));
    for (const slice of slices) {
      const taken = Math.min(hits, this.#slices.get(slice) as number);
      this.#slices.set(slice, (this.#slices.get(slice) as number) - taken);
      hits -= taken;
    }
  }

  #computeSlice(now: number): number {
    const { kind, lengthMs } = this.#limit;
    return Math.floor(now / (kind === 'fixed' ? lengthMs : lengthMs / 20));
  }
}

/** The level is in hits × milliseconds, so that all numbers are integers. */
class Bucket {
  readonly #limit: ModelLimit;
  #level = 0;
  #updatedAt = 0;

  constructor(limit: ModelLimit) {
    this.#limit = limit;
  }

  count(now: number): number {
    this.#level = Math.max(0, this.#level - (now - this.#updatedAt) * this.#limit.requests);
    this.#updatedAt = now;
    return Math.ceil(this.#level / this.#limit.lengthMs);
  }

  add(hits: number): void {
    this.#level += hits * this.#limit.lengthMs;
  }

  take(hits: number): void {
    this.#level = Math.max(0, this.#level - hits * this.#limit.lengthMs);
  }
}

/** One operation on one counter. */
interface Operation {
  readonly limit: ModelLimit;
  readonly counter: Window | Bucket;
  /** A lockout turns a charge into a `read`. */
  readonly action: 'charge' | 'pay' | 'check' | 'refund' | 'read';
  readonly hits: number;
  /** `charge: all` */
  readonly countsRejected: boolean;
  readonly hasNamedCost: boolean;
  readonly isPaidLater: boolean;
}

/** During a lockout, only refunds and named payments change a counter. */
function withhold(operation: Operation): Operation {
  const { action, hasNamedCost } = operation;
  const isKept = action === 'refund' || action === 'check' || (action === 'pay' && hasNamedCost);
  return isKept ? operation : { ...operation, action: 'read' };
}

export class Oracle {
  readonly #isAllOrNothing: boolean;
  readonly #counters = new Map<ModelLimit, Map<string, Window | Bucket>>();
  /** Rules that have received a zero-hit check. */
  readonly #markedRules = new Set<ModelRule>();
  readonly #lockoutEnds = new Map<Window | Bucket, number>();

  constructor(isAllOrNothing: boolean) {
    this.#isAllOrNothing = isAllOrNothing;
  }

  /** Returns the first limit of each descriptor, and then all further limits. */
  decide(descriptors: readonly ModelDescriptor[], now: number): LimitResult[] {
    for (const { rule, hits, isRefund } of descriptors) {
      if (hits === 0 && !isRefund) this.#markedRules.add(rule);
    }
    const firsts = descriptors.map((item) =>
      this.#planOperation(item, item.rule.limits[0] as ModelLimit),
    );
    const others = descriptors.flatMap((item) =>
      item.rule.limits.slice(1).map((limit) => this.#planOperation(item, limit)),
    );
    const planned = [...firsts, ...others];
    // All limits of a descriptor must allow a request, and a rejected request must not take a slot.
    const isAllOrNothing =
      this.#isAllOrNothing ||
      others.length > 0 ||
      planned.some(({ limit }) => limit.kind === 'concurrent');
    const isLockedOut = ({ counter, action }: Operation): boolean =>
      action !== 'refund' && now < (this.#lockoutEnds.get(counter) ?? 0);
    const isRequestLockedOut = planned.some((item) => isLockedOut(item) && !item.limit.isShadow);
    const hadQuota = planned.map(({ counter, limit }) => counter.count(now) < limit.capacity);
    const results = this.#apply(
      isRequestLockedOut ? planned.map(withhold) : planned,
      isAllOrNothing,
      now,
    );
    const verdicts = planned.map((item, index) =>
      isLockedOut(item) ? 'over' : (results[index] as LimitResult),
    );
    for (const [index, { action, counter, limit, ...item }] of planned.entries()) {
      const isUsedUp = hadQuota[index] === true && counter.count(now) >= limit.capacity;
      const starts = item.isPaidLater
        ? action === 'pay' && item.countsRejected && isUsedUp
        : results[index] === 'over' && !isRequestLockedOut;
      if (starts && now >= (this.#lockoutEnds.get(counter) ?? 0))
        this.#lockoutEnds.set(counter, now + limit.lockoutMs);
    }
    return verdicts;
  }

  #apply(all: readonly Operation[], isAllOrNothing: boolean, now: number): LimitResult[] {
    for (const { action, counter, hits } of all) {
      // Reading a counter removes its expired hits.
      counter.count(now);
      if (action === 'pay') counter.add(hits, now);
      if (action === 'refund') counter.take(hits);
    }
    const isFull = ({ limit, counter, action, hits }: Operation): boolean => {
      const count = counter.count(now);
      if (action === 'refund') return false;
      if (action === 'pay' || action === 'read') return count > limit.capacity;
      // Where rejections consume nothing, a zero-hit check tests whether any quota is left.
      const needsOneHit = action === 'check' && (isAllOrNothing || limit.kind !== 'fixed');
      return count + (needsOneHit ? 1 : hits) > limit.capacity;
    };
    const isOver = all.map(isFull);
    // A payment blocks no other charge, unless it has `charge: all`.
    const blocksOthers = ({ action, limit, countsRejected }: Operation): boolean =>
      !limit.isShadow && (action !== 'pay' || countsRejected);
    const isBlocked = all.some((item, index) => isOver[index] && blocksOthers(item));
    for (const [index, { action, limit, counter, hits }] of all.entries()) {
      const fits =
        !isOver[index] || (limit.kind === 'fixed' && (!isAllOrNothing || limit.isShadow));
      if (action === 'charge' && fits && !(isAllOrNothing && isBlocked)) counter.add(hits, now);
    }
    const isRejected = all.some(({ limit }, index) => isOver[index] && !limit.isShadow);
    return all.map(({ limit, counter, action, hits }, index) => {
      const isSlot = limit.kind === 'concurrent' && action === 'charge';
      // A limit in shadow mode is only read if other limits reject the request.
      const isOnlyRead = isAllOrNothing && isBlocked && limit.isShadow && action === 'charge';
      const remaining = limit.capacity - counter.count(now);
      const result = (isOnlyRead ? remaining < 0 : isOver[index]) ? 'over' : Math.max(0, remaining);
      // A payment can reject the request without blocking its other charges. The slot is then released.
      const isTaken = isSlot && !isBlocked && !isOver[index];
      if (isTaken && isRejected) counter.take(hits, true);
      return result;
    });
  }

  #planOperation({ rule, value, hits, isRefund }: ModelDescriptor, limit: ModelLimit): Operation {
    const counters = this.#counters.get(limit) ?? new Map<string, Window | Bucket>();
    this.#counters.set(limit, counters);
    const existing = counters.get(value);
    const counter = existing ?? new (limit.kind === 'token_bucket' ? Bucket : Window)(limit);
    counters.set(value, counter);
    const cost = hits ?? 1;
    const isPaidLater = hits !== null && hits > 0 && this.#markedRules.has(rule);
    const { countsRejected } = rule;
    const item = { limit, counter, countsRejected, isPaidLater, hasNamedCost: hits !== null };
    if (limit.kind === 'concurrent') {
      if (isRefund) return { ...item, action: 'refund', hits: Math.min(1, cost) };
      return isPaidLater && cost > 1
        ? { ...item, action: 'refund', hits: 0 }
        : { ...item, action: 'charge', hits: 1 };
    }
    if (isRefund) return { ...item, action: 'refund', hits: cost };
    if (cost === 0) return { ...item, action: 'check', hits: 0 };
    if (isPaidLater || rule.countsRejected) return { ...item, action: 'pay', hits: cost };
    return { ...item, action: 'charge', hits: cost };
  }
}
