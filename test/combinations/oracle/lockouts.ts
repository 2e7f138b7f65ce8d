/** "Lockouts" in docs/reference/limits.md. A lockout is kept among the counters, as one hit that expires with it. */
import type { Settings } from '../inputs.ts';
import type { Counter } from './counters.ts';
import type { Limit } from './limits.ts';
import { type Check, isAsking, type Plan, type PlanContext } from './plan.ts';

export interface LockoutCheck extends Check {
  /** The limit has `block_for`, and lockouts apply to this kind of call. */
  readonly canBeLockedOut?: boolean;
  /** The end of the lockout that was running before the call. */
  readonly runningUntil?: number;
  /** A lockout keeps the hits from being counted. The limit is exceeded if `hitsToFit` more do not fit. */
  readonly withheld?: { readonly hitsToFit: number };
}

export interface Lockout {
  readonly endsAt: number;
  /** The limit would reject the call without the lockout, too. */
  readonly isCounterOver: boolean;
}

interface Counts {
  readonly isOver: boolean;
  readonly countBefore: number;
  readonly count: number;
}

function isShadow(limit: Limit, settings: Settings): boolean {
  return limit.isShadow || settings.SHADOW_MODE !== undefined;
}

export function getLockoutId(limit: Limit, settings: Settings): string {
  return `${limit.counterId} ${isShadow(limit, settings) ? 'shadow lockout' : 'block'}`;
}

/** Returns null unless the limit's counter is locked out. */
export function findLockoutEnd(
  { settings, now }: PlanContext,
  counters: ReadonlyMap<string, Counter>,
  limit: Limit,
): number | null {
  const endsAt = counters.get(getLockoutId(limit, settings))?.hits[0]?.[0] ?? 0;
  return limit.lockoutMs > 0 && endsAt > now ? endsAt : null;
}

function isEnforced({ runningUntil, limit }: LockoutCheck, settings: Settings): boolean {
  return runningUntil !== undefined && !isShadow(limit, settings);
}

function isPayment({ isPaidAfterwards, isNamedCost }: Check): boolean {
  return isPaidAfterwards && isNamedCost;
}

function isCallLockedOut(checks: readonly LockoutCheck[], settings: Settings): boolean {
  if (settings.QUOTA_MODE !== undefined) return false;
  return checks.some((check) => isEnforced(check, settings) && !check.limit.isQuota);
}

/** Finds the running lockouts, and the hits that they keep from being counted. */
export function planLockouts(
  context: PlanContext,
  plan: Plan,
  checks: readonly Check[],
  counters: ReadonlyMap<string, Counter>,
): readonly LockoutCheck[] {
  if (plan.isEndOfStream || plan.missingKey === 'closed') return checks;
  const found = checks.map((check): LockoutCheck => {
    if (check.limit.lockoutMs === 0 || check.action === 'refund' || check.declared === 'reported')
      return check;
    const runningUntil = findLockoutEnd(context, counters, check.limit);
    return { ...check, canBeLockedOut: true, ...(runningUntil !== null && { runningUntil }) };
  });
  const isLockedOut = isCallLockedOut(found, context.settings);
  return found.map((check) => {
    const { action, hits, limit, isNamedCost, declared } = check;
    const isOwn = isEnforced(check, context.settings);
    const isCounted =
      action === 'refund' || (action === 'payment' && isNamedCost && declared !== 'upfront');
    if (!(isLockedOut || isOwn) || isCounted || hits === 0) return check;
    const hitsToFit = isOwn && hits === 1 && limit.kind !== 'fixed_window' ? 1 : 0;
    return { ...check, withheld: { hitsToFit } };
  });
}

/** A payment that uses up a limit with `charge: all` starts a lockout for later calls. */
function usesUpLimit(reading: LockoutCheck & Counts): boolean {
  const { limit, countBefore, count, canBeLockedOut, declared } = reading;
  const canStart = declared === 'reported' ? limit.lockoutMs > 0 : canBeLockedOut === true;
  const reachesLimit = countBefore < limit.capacity && count >= limit.capacity;
  return canStart && limit.chargesAll && isPayment(reading) && reachesLimit;
}

/** Starts the lockouts of the limits that reject the call, in `counters`. Every locked-out limit is then exceeded. */
export function applyLockouts<T extends LockoutCheck & Counts>(
  context: PlanContext,
  readings: readonly T[],
  counters: Map<string, Counter>,
  mustWait: (limit: Limit) => boolean,
): (T & { readonly lockout?: Lockout })[] {
  const { settings, now } = context;
  const isLockedOut = isCallLockedOut(readings, settings);
  return readings.map((reading) => {
    const { action, limit, isOver, canBeLockedOut, runningUntil } = reading;
    const isReport =
      action === 'check' &&
      readings.some((other) => isPayment(other) && other.limit.counterId === limit.counterId);
    const isRejection = isOver && limit.capacity > 0 && !isPayment(reading) && !isReport;
    const starts = canBeLockedOut === true && isRejection && !isLockedOut && !isAsking(reading);
    const isApplied = runningUntil !== undefined || (starts && !mustWait(limit));
    if (!isApplied && !usesUpLimit(reading)) return reading;
    const endsAt = findLockoutEnd(context, counters, limit) ?? now + limit.lockoutMs;
    counters.set(getLockoutId(limit, settings), { hits: [[endsAt, 1]] });
    if (!isApplied) return reading;
    return { ...reading, isOver: true, lockout: { endsAt, isCounterOver: isOver } };
  });
}
