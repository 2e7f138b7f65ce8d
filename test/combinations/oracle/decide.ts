/** Applies a planned call to the counters: what is counted, which limits are exceeded, and whether the call is rejected. */
import type { Settings } from '../inputs.ts';
import { addHits, type Counter, EMPTY, mayHaveExpired, readCount, removeHits } from './counters.ts';
import type { Limit } from './limits.ts';
import { applyLockouts, type Lockout, type LockoutCheck, planLockouts } from './lockouts.ts';
import { isFlooded, isPaid, returnHits, takeReturned } from './paid.ts';
import {
  type Check,
  isAsking,
  isQuota,
  type Plan,
  type PlanContext,
  toBlockedLimit,
} from './plan.ts';

/** The counters of one domain, by `Limit.counterId`. */
export type Counters = ReadonlyMap<string, Counter>;

/** Selects one of `options` outcomes that are all correct. The oracle tries each of them. */
export type Choose = (options: number) => number;

/** What the over-limit cache of the called replica may contain. It can lose an entry at any time. */
export interface CacheView {
  /** The highest count that the replica has read for an exhausted counter; -1 if there is none. */
  exhaustedCount(limit: Limit): number;
  /** The hits that the cache may have rejected without counting them. A refund cancels those first. */
  uncountedHits(limit: Limit): number;
}

export interface Reading extends LockoutCheck {
  /** Set if the limit's counter is locked out after the call. */
  readonly lockout?: Lockout;
  readonly isOver: boolean;
  /** The over-limit cache or a limit of 0 answered, and nothing was counted. */
  readonly isCached: boolean;
  readonly countBefore: number;
  /** The count that the response reports. */
  readonly count: number;
  readonly counter: Counter;
}

export interface Outcome {
  readonly readings: readonly Reading[];
  readonly counters: Counters;
  readonly isRejected: boolean;
  /** The counters at which the call took a concurrency slot. A rejected call frees them after its response. */
  readonly slots: readonly string[];
}

export interface DecideContext extends PlanContext {
  readonly cache: CacheView;
  readonly choose: Choose;
}

export function decide(context: DecideContext, plan: Plan, counters: Counters): Outcome {
  const { operator, settings, now } = context;
  const isKeyMissing = plan.missingKey === 'closed';
  const checks = isKeyMissing
    ? plan.checks.filter((check) => check.appliesWithoutKey)
    : plan.checks;
  const next = new Map(counters);
  const charged =
    operator.mode === null
      ? chargeAndLockOut(context, plan, checks, next)
      : checks.map((check) => readForced(check, context));
  const isRejected = !settings.SHADOW_MODE && (isKeyMissing || exceedsLimits(charged, settings));
  if (operator.mode !== null) return { readings: charged, counters, isRejected, slots: [] };
  const readings = isRejected ? returnHits(context, plan, charged, next) : charged;
  const slots: string[] = [];
  for (const { limit, counter, count, countBefore } of readings) {
    const tookSlot = limit.kind === 'concurrent' && count > countBefore;
    if (tookSlot) slots.push(limit.counterId);
    const isFreed = tookSlot && isRejected;
    next.set(limit.counterId, isFreed ? removeHits(counter, limit, 1, now, now) : counter);
  }
  return { readings, counters: next, isRejected, slots };
}

/** Changes the lockouts and returned hits in `counters`, but not the limits' own counters. */
function chargeAndLockOut(
  context: DecideContext,
  plan: Plan,
  checks: readonly Check[],
  counters: Map<string, Counter>,
): Reading[] {
  const readings = chargeAll(
    context,
    plan.policy,
    planLockouts(context, plan, checks, counters),
    counters,
  );
  return applyLockouts(context, readings, counters, isFlooded(context, plan, readings, counters));
}

/** An open or closed domain does not use Redis, so a replica may not know that a cost is a payment and needs no slot. */
function readForced(check: Check, { operator, choose }: DecideContext): Reading {
  const isCharge =
    check.action !== 'refund' ||
    (check.isPaidAfterwards && check.declared === null && choose(2) === 1);
  const isOver = operator.mode === 'closed' && isCharge;
  const isBlockedSlot = isOver && check.action === 'refund' && check.isOfBlockedCustomer;
  const limit = isBlockedSlot ? toBlockedLimit(check.limit) : check.limit;
  return { ...check, limit, isOver, isCached: false, countBefore: 0, count: 0, counter: EMPTY };
}

export function readCounter(
  counters: Counters,
  limit: Limit,
  now: number,
  choose: Choose,
): Counter {
  const counter = counters.get(limit.counterId) ?? EMPTY;
  return mayHaveExpired(counter, limit, now) && choose(2) === 1 ? EMPTY : counter;
}

function chargeAll(
  context: DecideContext,
  policy: Plan['policy'],
  checks: readonly LockoutCheck[],
  counters: Map<string, Counter>,
): Reading[] {
  const { settings, now, choose } = context;
  const isAtomic = policy === 'all_or_nothing';
  const before = checks.map((check): Reading => {
    const counter = readCounter(counters, check.limit, now, choose);
    const count = readCount(counter, check.limit, now);
    const isCached =
      isUncountedBan(check, choose) ||
      (!check.canBeLockedOut && mayBeCached(context, policy, check) && choose(2) === 1);
    const isOver =
      isCached ||
      isBan(check) ||
      (check.withheld
        ? count + check.withheld.hitsToFit > check.limit.capacity
        : !fits(check, count, isAtomic));
    return { ...check, isOver, isCached, countBefore: count, count, counter };
  });
  // A CHECK only reads, and compares each limit by itself.
  if (checks.some(isAsking)) return before;
  // A limit in shadow mode or quota mode does not keep other limits from counting by itself.
  const isBinding = ({ limit }: Reading): boolean =>
    !(settings.SHADOW_MODE || limit.isShadow || isQuota(limit, settings));
  const blockers = before.filter(
    (reading) =>
      reading.isOver &&
      isBinding(reading) &&
      (reading.withheld !== undefined || canBlock(reading) || isBlockingBan(reading)),
  );
  // With all_or_nothing, quotas that are all exhausted do.
  const quotas = before.filter(
    ({ limit }) => isAtomic && !settings.SHADOW_MODE && isQuota(limit, settings),
  );
  const areAllQuotas = (isExhausted: (reading: Reading) => boolean): boolean =>
    quotas.length > 0 &&
    quotas.every(({ index }) =>
      quotas.some((quota) => quota.index === index && !quota.limit.isShadow && isExhausted(quota)),
    );
  const isOutOfQuota = areAllQuotas(
    (quota) => isKnownOver(quota) || (quota.isOver && canBlock(quota)),
  );
  const isBlocked = policy !== 'independent' && (blockers.length > 0 || isOutOfQuota);
  const isBlockedByCache =
    isBlocked &&
    (blockers.some((reading) => reading.isCached || isBlockingBan(reading)) ||
      areAllQuotas(isKnownOver));
  return before.map((reading) => {
    const { action, limit, hits, count, isOver, isCached } = reading;
    if (isCached || reading.withheld) return reading;
    if (action === 'refund') return applyRefund(context, reading, isAtomic ? null : counters);
    const isFixed = limit.kind === 'fixed_window';
    if (action === 'payment') return applyHits(reading, now);
    // The other limits of a blocked call are only read, so they report whether they are already over.
    const isTested = isBinding(reading) || (quotas.includes(reading) && !limit.isShadow);
    const isOwnBan = isBan(reading) && isBinding(reading);
    if (!isOwnBan && (isBlockedByCache || (isBlocked && !isTested))) {
      return { ...reading, isOver: hits === 0 || isBan(reading) ? isOver : count > limit.capacity };
    }
    const isCounted = isOver ? isFixed && !(isAtomic && isBlocked) : !isBlocked;
    return isCounted ? applyHits(reading, now) : reading;
  });
}

/** A limit of 0 rejects everything but a refund. */
export function isBan({ limit, action }: Check): boolean {
  return limit.capacity === 0 && action !== 'refund';
}

/** The other limits of such a call are only read, unless they are independent. */
export function isBlockingBan(check: Check): boolean {
  return isBan(check) && !(check.action === 'payment' && check.declared === 'reported');
}

/** A limit of 0 counts only with `keep_periods`, or a cost that the replica knows to be for finished work. */
function isUncountedBan(check: Check, choose: Choose): boolean {
  const { limit, hits, declared, isPaidAfterwards } = check;
  if (!isBan(check)) return false;
  if (limit.isCustomerBlocked || hits === 0) return true;
  if (limit.usageName !== null || declared === 'reported') return false;
  return !isPaidAfterwards || choose(2) === 1;
}

/** Whether the cache or a lockout settles this limit before any counter is charged. */
export function isKnownOver({ isCached, withheld, runningUntil, action }: Reading): boolean {
  return isCached || withheld !== undefined || (runningUntil !== undefined && action === 'check');
}

/** Where a rejection counts nothing, a zero-hit check asks for room for one hit. Elsewhere the count itself shows that. */
export function hitsToFit(check: Check, isAtomic: boolean): number {
  const { action, hits, askedHits = hits, limit, declared } = check;
  if (declared === 'reported') return hits;
  const needsRoom =
    action === 'check' && (isAtomic || limit.kind !== 'fixed_window' || isPaid(limit));
  return Math.max(askedHits, needsRoom ? 1 : 0);
}

function fits(check: Check, count: number, isAtomic: boolean): boolean {
  return check.action === 'refund' || count + hitsToFit(check, isAtomic) <= check.limit.capacity;
}

/** An ordinary payment arrives when the work is done, which is too late to block other charges. */
function canBlock({ action, limit, declared }: Check): boolean {
  return (
    limit.isCustomerBlocked || action !== 'payment' || (limit.chargesAll && declared !== 'reported')
  );
}

/** A replica that has not yet learned that a rule is pay-afterwards may answer its costs from the cache. */
function mayBeCached({ cache }: DecideContext, policy: Plan['policy'], check: Check): boolean {
  const { action, limit, hits } = check;
  if (limit.kind !== 'fixed_window' || action === 'refund' || check.isConsume) return false;
  if (action === 'payment' && check.declared === 'reported') return false;
  if (policy !== 'independent' && limit.chargesAll && hits > 0) return false;
  const count = cache.exhaustedCount(limit);
  return (
    count >= 0 && count + (policy === 'all_or_nothing' || isPaid(limit) ? hits : 0) > limit.capacity
  );
}

function applyHits(reading: Reading, now: number): Reading {
  const { limit, hits } = reading;
  const counter = addHits(reading.counter, limit, hits, now);
  return { ...reading, counter, count: readCount(counter, limit, now) };
}

/** `returned` is null if the refund ignores returned hits. */
function applyRefund(
  { cache, choose, now }: DecideContext,
  reading: Reading,
  returned: Map<string, Counter> | null,
): Reading {
  const { limit, hits, takenAt } = reading;
  const uncanceled = hits - choose(Math.min(hits, cache.uncountedHits(limit)) + 1);
  const taken =
    returned !== null && isPaid({ ...limit, chargesAll: false })
      ? takeReturned(returned, limit, uncanceled, now)
      : 0;
  const counter = removeHits(reading.counter, limit, uncanceled - taken, now, takenAt);
  return { ...reading, counter, count: readCount(counter, limit, now) };
}

/** Whether the status of this limit is OVER_LIMIT. */
export function isViolated({ isOver, limit }: Reading): boolean {
  return isOver && !limit.isShadow;
}

/** Quota limits reject a call only when every descriptor that has one is exhausted. */
function areQuotasExhausted(readings: readonly Reading[], settings: Settings): boolean {
  const quotas = readings.filter(({ limit }) => isQuota(limit, settings));
  const isExhausted = ({ index }: Reading): boolean =>
    quotas.some((reading) => reading.index === index && isViolated(reading));
  return quotas.length > 0 && quotas.every(isExhausted);
}

function exceedsLimits(readings: readonly Reading[], settings: Settings): boolean {
  const isHardLimitOver = readings.some(
    (reading) => isViolated(reading) && !isQuota(reading.limit, settings),
  );
  return isHardLimitOver || areQuotasExhausted(readings, settings);
}
