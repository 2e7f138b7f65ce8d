/**
 * Applies failure modes to leased charges that neither this replica's share nor the quota leader decided in time. Mode
 * `local` starts from the leader's last response:
 *
 * - For a count quota (a window longer than a second), this replica allows the rest of its own share plus an equal part
 *   of the ungranted hits. The leader may have granted the same hits to other replicas since, so all replicas together
 *   can exceed the limit by that many hits.
 * - For a rate quota (per second), this replica allows an equal part of the limit. Hits that its share allowed in the
 *   same second count toward that part.
 */

import type { HeldResource } from '../../core/quota/holder.ts';
import type { MonotonicMs } from '../../core/time.ts';
import { isOver } from '../../core/verdict/reading.ts';
import { type Charge, type ChargeGroup, ChargePolicy } from '../../limiter/counter-store.ts';
import { addHits } from '../count.ts';
import { changeCount, createInternalGroup } from '../groups.ts';
import { degrade, type LocalFallback } from '../guarded/degrade.ts';
import { PartGroup } from '../split/part-group.ts';
import type { Share } from './reading.ts';

export interface UndecidedCharge {
  readonly charge: Charge;
  readonly held: HeldResource;
}

export interface FailureModeResult {
  /** Whether the failure modes gave every charge a reading. False if any charge has failure mode `error`. */
  readonly hasReadings: boolean;
  /** The request ID was seen before, so the request was not counted again. */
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
  const isAtomic = part.policy === ChargePolicy.ALL_OR_NOTHING;
  const isRejected = isAtomic && otherCharges.some((charge) => charge.isBinding && isOver(charge));
  return {
    hasReadings,
    isRepeat: decideLocally(localModeCharges, part, { ...context, isAtomic, isRejected }),
  };
}

/**
 * Decides from in-process counters, which contain the locally allowed hits that have not been deducted from a share
 * yet. Returns true if the request is a retry.
 */
function decideLocally(
  undecided: readonly UndecidedCharge[],
  { requestId }: PartGroup,
  context: FailureModeContext & { readonly isAtomic: boolean; readonly isRejected: boolean },
): boolean {
  const { local, now, isAtomic, isRejected } = context;
  const allowances = undecided.map(({ charge, held }) =>
    computeAllowance(charge, held.share, now, local.replicas),
  );
  const localCharges = undecided.map(({ charge }, index) => ({
    ...charge,
    hits: isRejected && !charge.isRefund ? 0 : charge.hits,
    limit: { ...charge.limit, capacity: allowances[index] as number },
  }));
  const policy = isAtomic ? ChargePolicy.ALL_OR_NOTHING : ChargePolicy.ALL;
  const localGroup: ChargeGroup = {
    ...createInternalGroup(localCharges),
    policy,
    requestId,
    isRepeat: false,
  };
  local.store.charge([localGroup], { onComplete: () => {} });
  const isRepeat = localGroup.isRepeat === true;
  for (const [index, { charge }] of undecided.entries()) {
    const localCharge = localCharges[index] as Charge;
    scaleLocalReading(charge, localCharge, local.replicas);
    // The counter includes the rejected hits. Subtract them, or they would use up quota that arrives later.
    if (!isAtomic && !isRepeat && isOver(localCharge)) {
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
  const applied = localCharge.after === localCharge.before ? 0 : hits;
  const used = capacity - (localCharge.limit.capacity - localCharge.after) * replicas;
  charge.after = isOver(localCharge) ? addHits(capacity, hits) : clamp(used, applied, capacity);
  charge.before = Math.max(0, charge.after - applied);
  charge.resetMs = localCharge.resetMs;
  charge.degraded = 'lease';
}

function clamp(value: number, min: number, max: number): number {
  return Math.min(max, Math.max(min, value));
}

/** Returns how many hits this replica may allow on its own. */
function computeAllowance(
  { limit }: Charge,
  share: Share,
  now: MonotonicMs,
  replicas: number,
): number {
  const equalSplit = Math.floor(limit.capacity / replicas);
  if (share.kind === 'rate') return Math.max(0, equalSplit - share.getSpent(now));
  const availability = share.getAvailability(now);
  return availability === null
    ? equalSplit
    : availability.own + Math.floor(availability.free / replicas);
}
