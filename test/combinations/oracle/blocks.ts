/** "Lockouts" in docs/reference/limits.md. A block is kept among the counters, as one hit that expires with it. */
import type { Settings } from '../inputs.ts';
import type { Counter } from './counters.ts';
import type { Limit } from './limits.ts';
import type { Check, Plan, PlanContext } from './plan.ts';

export interface BlockedCheck extends Check {
  /** The limit has `block_for`, and blocks apply to this kind of call. */
  readonly isBlockable?: boolean;
  /** The end of the block that was running before the call. */
  readonly runningUntil?: number;
  /** A block keeps the hits from being counted. The limit is exceeded if `hitsToFit` more do not fit. */
  readonly withheld?: { readonly hitsToFit: number };
}

export interface Block {
  readonly endsAt: number;
  /** The limit would reject the call without the block, too. */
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

export function getBlockId(limit: Limit, settings: Settings): string {
  return `${limit.counterId} ${isShadow(limit, settings) ? 'shadow block' : 'block'}`;
}

/** Returns null unless the limit's counter is blocked. */
export function findBlockEnd(
  { settings, now }: PlanContext,
  counters: ReadonlyMap<string, Counter>,
  limit: Limit,
): number | null {
  const endsAt = counters.get(getBlockId(limit, settings))?.hits[0]?.[0] ?? 0;
  return limit.blockMs > 0 && endsAt > now ? endsAt : null;
}

function isEnforced({ runningUntil, limit }: BlockedCheck, settings: Settings): boolean {
  return runningUntil !== undefined && !isShadow(limit, settings);
}

function isPayment({ isPaidAfterwards, isNamedCost }: Check): boolean {
  return isPaidAfterwards && isNamedCost;
}

function isCallBlocked(checks: readonly BlockedCheck[], settings: Settings): boolean {
  if (settings.QUOTA_MODE !== undefined) return false;
  return checks.some((check) => isEnforced(check, settings) && !check.limit.isQuota);
}

/** Finds the running blocks, and the hits that they keep from being counted. */
export function planBlocks(
  context: PlanContext,
  plan: Plan,
  checks: readonly Check[],
  counters: ReadonlyMap<string, Counter>,
): readonly BlockedCheck[] {
  if (plan.isEndOfStream || plan.missingKey === 'closed') return checks;
  const found = checks.map((check): BlockedCheck => {
    if (check.limit.blockMs === 0 || check.action === 'refund' || check.declared === 'reported')
      return check;
    const runningUntil = findBlockEnd(context, counters, check.limit);
    return { ...check, isBlockable: true, ...(runningUntil !== null && { runningUntil }) };
  });
  const isBlocked = isCallBlocked(found, context.settings);
  return found.map((check) => {
    const { action, hits, limit, isNamedCost, declared } = check;
    const isOwn = isEnforced(check, context.settings);
    const isCounted =
      action === 'refund' || (action === 'payment' && isNamedCost && declared !== 'upfront');
    if (!(isBlocked || isOwn) || isCounted || hits === 0) return check;
    const hitsToFit = isOwn && hits === 1 && limit.kind !== 'fixed_window' ? 1 : 0;
    return { ...check, withheld: { hitsToFit } };
  });
}

/** A payment that uses up a limit with `charge: all` starts a block for later calls. */
function usesUpLimit(reading: BlockedCheck & Counts): boolean {
  const { limit, countBefore, count, isBlockable, declared } = reading;
  const canStart = declared === 'reported' ? limit.blockMs > 0 : isBlockable === true;
  const reachesLimit = countBefore < limit.capacity && count >= limit.capacity;
  return canStart && limit.chargesAll && isPayment(reading) && reachesLimit;
}

/** Starts the blocks of the limits that reject the call, in `counters`. Every blocked limit is then exceeded. */
export function applyBlocks<T extends BlockedCheck & Counts>(
  context: PlanContext,
  readings: readonly T[],
  counters: Map<string, Counter>,
): (T & { readonly block?: Block })[] {
  const { settings, now } = context;
  const isBlocked = isCallBlocked(readings, settings);
  return readings.map((reading) => {
    const { action, limit, isOver, isBlockable, runningUntil } = reading;
    const isReport =
      action === 'check' &&
      readings.some((other) => isPayment(other) && other.limit.counterId === limit.counterId);
    const isRejection = isOver && limit.capacity > 0 && !isPayment(reading) && !isReport;
    const starts = isBlockable === true && isRejection && !isBlocked;
    const isApplied = runningUntil !== undefined || starts;
    if (!isApplied && !usesUpLimit(reading)) return reading;
    const endsAt = findBlockEnd(context, counters, limit) ?? now + limit.blockMs;
    counters.set(getBlockId(limit, settings), { hits: [[endsAt, 1]] });
    if (!isApplied) return reading;
    return { ...reading, isOver: true, block: { endsAt, isCounterOver: isOver } };
  });
}
