/**
 * Applies failure modes when this replica's share cannot decide a leased charge and the quota leader does not respond
 * in time. Mode `local` starts from the leader's last response:
 *
 * - For a count quota (a window longer than a second), this replica allows the rest of its share. It also allows 1/N of
 *   the hits that no replica held, given N replicas. The leader may have granted those hits since, so the limit can be
 *   exceeded by that many.
 * - For a rate quota (per second), this replica allows 1/N of the limit, minus the hits that its share already allowed
 *   in that second.
 */

import { clamp } from '../../core/clamp.ts';
import { createLimit } from '../../core/rules/limit.ts';
import type { MonotonicMs } from '../../core/time.ts';
import { isOver } from '../../core/verdict/reading.ts';
import { addHits } from '../../counters/count.ts';
import { changeCount, copyCharge, createInternalGroup } from '../../counters/groups.ts';
import { degrade, type LocalFallback } from '../../counters/guarded/degrade.ts';
import { PartGroup } from '../../counters/split/part-group.ts';
import { type Charge, ChargePolicy } from '../../limiter/counter-store.ts';
import type { HeldResource } from '../ledger/holder.ts';
import type { Share } from './reading.ts';

export interface UndecidedCharge {
  readonly charge: Charge;
  readonly held: HeldResource;
}

export interface FailureModeResult {
  /** False if a charge has failure mode `error`, which writes no reading. */
  readonly hasReadings: boolean;
  /** True if the request ID was seen before, so the request was not counted again. */
  readonly isRepeat: boolean;
}

export interface FailureModeContext {
  readonly local: LocalFallback;
  readonly now: MonotonicMs;
}

export function applyFailureModes(
  undecided: readonly UndecidedCharge[],
  part: PartGroup,
  context: FailureModeContext,
): FailureModeResult {
  const localModeCharges = undecided.filter(({ charge }) => charge.limit.failureMode === 'local');
  const otherCharges = undecided.flatMap(({ charge }) =>
    charge.limit.failureMode === 'local' ? [] : [charge],
  );
  const hasReadings = degrade(
    new PartGroup(part.shard, otherCharges, part),
    'lease',
    context.local,
  );
  if (localModeCharges.length === 0) return { hasReadings, isRepeat: false };
  const isAllOrNothing = part.policy === ChargePolicy.ALL_OR_NOTHING;
  const isRejected =
    isAllOrNothing && otherCharges.some((charge) => charge.isBinding && isOver(charge));
  return {
    hasReadings,
    isRepeat: decideLocally(localModeCharges, part, { ...context, isAllOrNothing, isRejected }),
  };
}

/**
 * Decides from in-process counters. They count hits that mode `local` allowed, until a share pays for them. Returns
 * true if the request is a retry.
 */
function decideLocally(
  undecided: readonly UndecidedCharge[],
  { requestId }: PartGroup,
  context: FailureModeContext & { readonly isAllOrNothing: boolean; readonly isRejected: boolean },
): boolean {
  const { local, now, isAllOrNothing, isRejected } = context;
  const allowances = undecided.map(({ charge, held }) =>
    computeAllowance(charge, held.share, now, local.replicas),
  );
  const localCharges = undecided.map(({ charge }, index) => {
    const copy = copyCharge(charge, isRejected && !charge.isRefund ? 0 : charge.hits);
    copy.limit = createLimit({ ...charge.limit, capacity: allowances[index] as number });
    return copy;
  });
  const policy = isAllOrNothing ? ChargePolicy.ALL_OR_NOTHING : ChargePolicy.ALL;
  const localGroup = createInternalGroup(localCharges, { policy, requestId });
  local.store.charge([localGroup], { onComplete: () => {} });
  const isRepeat = localGroup.isRepeat === true;
  for (const [index, { charge }] of undecided.entries()) {
    const localCharge = localCharges[index] as Charge;
    scaleLocalReading(charge, localCharge, local.replicas);
    // The counter includes the rejected hits. Subtract them, or they would reduce a larger allowance later.
    if (!isAllOrNothing && !isRepeat && isOver(localCharge)) {
      changeCount(local.store, charge, charge.limit, -charge.hits);
    }
  }
  return isRepeat;
}

/**
 * Scales a local reading to the whole limit, assuming equal traffic on every replica. The capacity in `localCharge` is
 * this replica's allowance.
 */
function scaleLocalReading(charge: Charge, localCharge: Charge, replicas: number): void {
  const { limit, hits } = charge;
  const { capacity } = limit;
  const applied = isOver(localCharge) ? 0 : localCharge.appliedHits;
  const used = capacity - (localCharge.limit.capacity - localCharge.after) * replicas;
  charge.after = isOver(localCharge) ? addHits(capacity, hits) : clamp(used, applied, capacity);
  charge.before = clamp(charge.after - applied, 0, capacity);
  charge.appliedHits = applied;
  charge.resetMs = localCharge.resetMs;
  charge.degraded = 'lease';
  charge.isGuess = hits <= capacity;
}

/** Returns how many hits this replica may allow on its own. */
function computeAllowance(
  { limit, hits }: Charge,
  share: Share,
  now: MonotonicMs,
  replicas: number,
): number {
  // A part is large enough for one request, unless the whole is too small for it.
  const divide = (whole: number): number =>
    Math.max(Math.floor(whole / replicas), Math.min(whole, Math.max(1, hits)));
  const equalSplit = divide(limit.capacity);
  if (share.kind === 'rate') return Math.max(0, equalSplit - share.getSpent(now));
  const availability = share.getAvailability(now);
  return availability === null ? equalSplit : availability.own + divide(availability.free);
}
