/**
 * Computes each claimant's *target* share of a rate quota, and the next step toward those targets. A *claimant* is a
 * session (one run of a replica) that reports demand. Shares are raised immediately from free capacity. A share is
 * lowered if the limit was lowered or another session needs the capacity. Changes below a relative threshold, the
 * *hysteresis*, are skipped unless the current shares reject hits that the limit allows.
 */

import { getQuotaUnitMs, type RateQuota } from '../../core/rules/leased/quota.ts';
import type { ResourceClaim } from './claims.ts';
import type { SessionId } from './command.ts';
import type { QuotaOptions } from './options.ts';
import type { RateAccount } from './rate-account.ts';
import type { RateShareSize } from './rate-bucket.ts';
import { isRevoking } from './share.ts';
import { divideFairly } from './water-filling.ts';

/** A change to propose. `allocate` never lowers a share, and `revoke` never raises one. */
export interface RateChange extends RateShareSize {
  readonly kind: 'allocate' | 'revoke';
  readonly session: SessionId;
}

/** Raising a share uses only this fraction of the hysteresis, so that little capacity sits idle. */
const RAISE_HYSTERESIS_RATIO = 0.25;

/** If the current shares allow fewer hits than the targets by more than this fraction, the hysteresis is ignored. */
const WASTE_RATIO_MAX = 0.01;
/** Without spare capacity, the minimum shares of all claimants add up to this fraction of the limit. */
const CONTENDED_FLOOR_RATIO = 0.005;
/**
 * The smallest burst that can use a share's whole rate. With a burst of 1, the bucket stops refilling as soon as it has
 * one token, so it loses the time until the next hit.
 */
const ACTIVE_BURST_MIN = 2;

const EMPTY_SIZE: RateShareSize = { rate: 0, burst: 0 };

export interface RatePlanInput {
  readonly account: RateAccount;
  readonly claims: readonly ResourceClaim[];
  /** Whether a session has reported its demand. Until then, the session keeps its share. */
  readonly isKnown: (session: SessionId) => boolean;
  /** The Raft leader's own session, which takes the whole quota if it is too small to divide. */
  readonly leaderSession: SessionId | null;
  /** Whether the ledger has only one session, so that no capacity needs to be held back. */
  readonly isAlone: boolean;
  readonly options: QuotaOptions;
}

export interface RatePlan {
  readonly changes: readonly RateChange[];
  /** Whether total demand, including headroom, is below the limit. */
  readonly hasSpare: boolean;
  /** Whether demand is so high that raising one replica's share may require lowering another's. */
  readonly isContended: boolean;
}

interface Targets {
  readonly sizes: ReadonlyMap<SessionId, RateShareSize>;
  readonly hasSpare: boolean;
}

export function planRate(input: RatePlanInput): RatePlan {
  const { account, claims, options } = input;
  const { sizes, hasSpare } = computeTargets(input);
  const isWasteful = isWastingHits(input, sizes);
  const lowered = planLowering(input, sizes, isWasteful || (!hasSpare && isUnfair(input, sizes)));
  const loweredSessions = new Set(lowered.map(({ session }) => session));
  const raised = planRaising(input, sizes, isWasteful).filter(
    ({ session }) => !loweredSessions.has(session),
  );
  // Half of the spare capacity stays unallocated. If demand with headroom is at most a third of the limit, that half
  // covers all demand. Traffic can then shift between replicas without lowering any share.
  const isDemandHigh = sum(listDemands(input)) * options.headroom * 3 > account.quota.limit;
  return {
    changes: [...lowered, ...raised],
    hasSpare,
    isContended: isDemandHigh && claims.length > 1,
  };
}

/** Returns each claim's demand in hits per unit of the quota. */
function listDemands({ account, claims }: RatePlanInput): number[] {
  const seconds = getQuotaUnitMs(account.quota) / 1000;
  return claims.map(({ perSecond }) => perSecond * seconds);
}

/** Whether the targets would allow noticeably more of the demand than the current shares. */
function isWastingHits(input: RatePlanInput, targets: Targets['sizes']): boolean {
  const demands = listDemands(input);
  let [current, planned] = [0, 0];
  for (const [index, { session }] of input.claims.entries()) {
    const demand = demands[index] as number;
    current += estimateAllowed(input.account.shares.get(session)?.target ?? EMPTY_SIZE, demand);
    planned += estimateAllowed(targets.get(session) as RateShareSize, demand);
  }
  return planned - current > WASTE_RATIO_MAX * planned;
}

/**
 * Whether a share is far below its target. The other shares may each be only slightly too large, because their
 * surpluses add up.
 */
function isUnfair({ account, options }: RatePlanInput, targets: Targets['sizes']): boolean {
  for (const [session, { rate }] of targets) {
    const current = account.shares.get(session)?.target.rate ?? 0;
    if (isSignificantDrop(rate, current, options.hysteresis)) return true;
  }
  return false;
}

function estimateAllowed({ rate, burst }: RateShareSize, demand: number): number {
  return Math.min(demand, (rate * Math.min(burst, ACTIVE_BURST_MIN)) / ACTIVE_BURST_MIN);
}

/**
 * Removes the shares of sessions that are no longer claimants, and lowers shares whose surplus another session needs.
 */
function planLowering(
  input: RatePlanInput,
  targets: Targets['sizes'],
  isUrgent: boolean,
): RateChange[] {
  const { account, options, isKnown } = input;
  const { held, quota } = account;
  const isOvercommitted = held.rate > quota.limit || held.burst > quota.burst;
  const isNeededElsewhere = isOvercommitted || hasShortfall(account, targets);
  const shouldIgnoreHysteresis = isOvercommitted || isUrgent || hasMissingShare(account, targets);
  const changes: RateChange[] = [];
  for (const [session, share] of account.shares) {
    const target = targets.get(session);
    if (target === undefined && !isKnown(session)) continue;
    const isDue =
      target === undefined ||
      (isNeededElsewhere &&
        (shouldIgnoreHysteresis || isFarAbove(share.target, target, options.hysteresis)));
    if (!isDue) continue;
    const lowered = computeMinSize(share.target, target ?? EMPTY_SIZE);
    if (exceeds(share.target, lowered, 0)) changes.push({ kind: 'revoke', session, ...lowered });
  }
  return changes;
}

function planRaising(
  { account, options }: RatePlanInput,
  targets: Targets['sizes'],
  isWasteful: boolean,
): RateChange[] {
  const hysteresis = isWasteful ? 0 : options.hysteresis * RAISE_HYSTERESIS_RATIO;
  let left = account.free;
  const changes: RateChange[] = [];
  for (const [session, target] of targets) {
    const share = account.shares.get(session);
    if (share !== undefined && isRevoking(share)) continue;
    const current = share?.held ?? EMPTY_SIZE;
    const raised = raise(current, target, left);
    // Skip shares that would allow nothing, and changes too small to justify a log entry.
    if (raised.rate === 0 || raised.burst === 0) continue;
    if (!exceeds(raised, current, hysteresis)) continue;
    left = {
      rate: left.rate - (raised.rate - current.rate),
      burst: left.burst - (raised.burst - current.burst),
    };
    changes.push({ kind: 'allocate', session, ...raised });
  }
  return changes;
}

/** Whether the rate or burst is too small to give each claimant one hit. */
export function isRateDecidedAtLeader(quota: RateQuota, claimants: number): boolean {
  return Math.min(quota.limit, quota.burst) < claimants;
}

function computeTargets(input: RatePlanInput): Targets {
  const { account, claims, leaderSession, isKnown, isAlone } = input;
  const { limit, burst } = computeAvailable(account, isKnown);
  if (Math.min(limit, burst) < claims.length) {
    const all: RateShareSize = { rate: limit, burst };
    const entries = claims.map(
      ({ session }) => [session, session === leaderSession ? all : EMPTY_SIZE] as const,
    );
    return { sizes: new Map(entries), hasSpare: false };
  }
  const fairRates = divideRate(limit, input);
  const spare = limit - sum(fairRates);
  const extra = computeExtraRate(spare, claims.length, isAlone);
  const rates = fairRates.map((rate) => rate + extra);
  const bursts = divideBurst({ rate: limit, burst }, rates);
  const entries = claims.map(({ session }, index) => {
    const size: RateShareSize = { rate: rates[index] as number, burst: bursts[index] as number };
    return [session, size] as const;
  });
  return { sizes: new Map(entries), hasSpare: spare > 0 };
}

/**
 * Covers the demand first, then adds headroom from what is left. No replica thus gets headroom while another rejects
 * hits. If demand exceeds the limit, equally healthy replicas reject the same fraction of their hits, as they would
 * with one shared counter.
 */
function divideRate(limit: number, input: RatePlanInput): number[] {
  const { claims, options } = input;
  const demands = listDemands(input);
  const equalSplit = limit / Math.max(1, claims.length);
  const toFloor = (ratio: number): number => Math.max(1, Math.floor(equalSplit * ratio));
  const demandClaims = demands.map((demand, index) => ({
    wants: Math.min(limit, Math.ceil(demand)),
    weight: demand * (claims[index] as ResourceClaim).weight,
  }));
  const covered = divideFairly(limit, demandClaims, toFloor(CONTENDED_FLOOR_RATIO));
  const floor = toFloor(options.floorRatio);
  // Headroom absorbs random variation, which grows with the square root of the demand.
  const headroomClaims = demands.map((demand, index) => {
    const wanted = Math.min(limit, Math.max(floor, Math.ceil(demand * options.headroom)));
    return { wants: Math.max(0, wanted - (covered[index] as number)), weight: Math.sqrt(demand) };
  });
  const headroom = divideFairly(limit - sum(covered), headroomClaims);
  return covered.map((rate, index) => rate + (headroom[index] as number));
}

/** Splits the burst in proportion to the rates. If some rate stays free for a new claimant, so does some burst. */
function divideBurst(available: RateShareSize, rates: readonly number[]): number[] {
  const claims = rates.map((rate) => ({
    wants: Math.ceil((available.burst * rate) / available.rate),
    weight: rate,
  }));
  return divideFairly(available.burst, claims, ACTIVE_BURST_MIN);
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

/**
 * Returns each claimant's part of the spare capacity, which absorbs uneven traffic. Half stays free for new claimants,
 * unless there is only one session.
 */
function computeExtraRate(spare: number, claimants: number, isAlone: boolean): number {
  if (claimants === 0) return 0;
  return isAlone ? spare : Math.floor(spare / (2 * claimants));
}

/** Returns the quota minus the shares of sessions that have not yet reported their demand. */
function computeAvailable(
  account: RateAccount,
  isKnown: RatePlanInput['isKnown'],
): { limit: number; burst: number } {
  let { limit, burst } = account.quota;
  for (const [session, { held }] of account.shares) {
    if (isKnown(session)) continue;
    limit -= held.rate;
    burst -= held.burst;
  }
  return { limit: Math.max(0, limit), burst: Math.max(0, burst) };
}

/** Whether a session should have a share but has none. The hysteresis does not apply then. */
function hasMissingShare(account: RateAccount, targets: Targets['sizes']): boolean {
  for (const [session, { rate }] of targets)
    if (rate > 0 && !account.shares.has(session)) return true;
  return false;
}

/** Whether reaching the targets needs more than the free capacity. */
function hasShortfall(account: RateAccount, targets: Targets['sizes']): boolean {
  let { rate, burst } = account.free;
  for (const [session, target] of targets) {
    const held = account.shares.get(session)?.held ?? EMPTY_SIZE;
    rate -= Math.max(0, target.rate - held.rate);
    burst -= Math.max(0, target.burst - held.burst);
  }
  return rate < 0 || burst < 0;
}

function exceeds(current: RateShareSize, target: RateShareSize, hysteresis: number): boolean {
  return (
    current.rate - target.rate > hysteresis * current.rate ||
    current.burst - target.burst > hysteresis * current.burst
  );
}

function isFarAbove(current: RateShareSize, target: RateShareSize, hysteresis: number): boolean {
  return (
    target.rate === 0 ||
    isSignificantDrop(current.rate, target.rate, hysteresis) ||
    isSignificantDrop(current.burst, target.burst, hysteresis)
  );
}

/** Whether the drop exceeds both the hysteresis and random noise, which is about the square root of `from`. */
function isSignificantDrop(from: number, to: number, hysteresis: number): boolean {
  return from - to > Math.max(hysteresis * from, Math.sqrt(from));
}

function computeMinSize(a: RateShareSize, b: RateShareSize): RateShareSize {
  return { rate: Math.min(a.rate, b.rate), burst: Math.min(a.burst, b.burst) };
}

function raise(current: RateShareSize, target: RateShareSize, free: RateShareSize): RateShareSize {
  return {
    rate: Math.max(current.rate, Math.min(target.rate, current.rate + free.rate)),
    burst: Math.max(current.burst, Math.min(target.burst, current.burst + free.burst)),
  };
}
