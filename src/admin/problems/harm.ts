/**
 * Decides whether a limit harms its users. An attack adds rejections, but a wrong limit also removes allowed traffic.
 * So a limit's loss is the smaller of two changes: the fall of its allowed requests, and the rise of its rejected ones.
 * The alert WeirRejectsManyClients applies the same test to the whole fleet, with the same thresholds.
 */
import type { LimitSize } from '../../core/limits-edit.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { isCoincidence } from './coincidence.ts';
import type { Period, Traffic, TrafficHistory } from './old-history.ts';

/** The fraction of the usual allowed traffic whose loss is harm. */
const LOSS_RATIO_MIN = 0.2;
/** A loss must exceed this many standard deviations of random arrivals. */
const DEVIATIONS_MIN = 3;
/** One minute covers a whole window of a per-minute limit. Sparse traffic needs the longer period. */
const PERIODS_MS = [60_000, 300_000] as const;
const USUAL_SPAN_MS: DurationMs = 1_800_000;
/** The usual traffic is a lower quartile, so it has lasted for at least this fraction of the history. */
const USUAL_FRACTION = 0.5;
/** Just after an edit, only the minutes before it count as usual. */
const USUAL_SPAN_AT_EDIT_MS: DurationMs = 300_000;
/** For this long, a loss is blamed on the edit, even if the clients are merely held to their new limit. */
const EDIT_BLAME_MS: DurationMs = 3_600_000;
/** More clients than this do not exhaust their quotas or get locked out at once by chance. */
const EXHAUSTED_CLIENTS_MAX = 3;
/** An edit that holds back a single client is deliberate, unless hardly any other traffic is left. */
const SINGLE_CLIENT_RATIO = 0.9;
/** Harm has ended when the rejected fraction is back within this of its usual value. */
const RECOVERY_MARGIN = 0.1;

/** An edit that reduced the limit. */
export interface Tightening {
  readonly atMs: MonotonicMs;
  /** Above 1. Infinity for a limit that is new or 0. */
  readonly factor: number;
  readonly isException: boolean;
  /** The histories of the limits that the edit removed, whose requests now match this limit. */
  readonly predecessors: readonly TrafficHistory[];
}

export interface LimitFacts {
  /** Scaled to the whole fleet, so that adding replicas does not look like a loss. */
  readonly history: TrafficHistory;
  readonly replicas: number;
  /** The counters with recent rejections, and the largest limit among them. */
  readonly clients: number;
  readonly size: LimitSize;
  readonly hasLockouts: boolean;
  /** The limit depends on the customer's record. */
  readonly hasPlans: boolean;
  /** `shared`: one counter for everyone. `single`: one counter that may be one customer's own. `none`: `required_keys`. */
  readonly counters: 'shared' | 'single' | 'perClient' | 'none';
  readonly hitsPerRequest: number;
  readonly tightening: Tightening | null;
}

/** Clients whom a limit may harm. */
export interface Harm {
  readonly usual: Traffic;
  /** Returns these clients' part of the limit's traffic. */
  readonly isolate: (recent: Period) => Traffic;
  readonly isFromEdit: boolean;
}

/** Returns null if the limit does no harm. */
export function findHarm(facts: LimitFacts, now: MonotonicMs): Harm | null {
  for (const lengthMs of PERIODS_MS) {
    const recent = facts.history.measureRecent(lengthMs, facts.tightening?.atMs);
    const regulars = describeRegulars(facts, recent, lengthMs, now);
    for (const harm of [regulars, ...describeInherited(facts, regulars.usual, now)]) {
      const { usual, isolate, isFromEdit } = harm;
      const lost = computeLoss(usual, isolate(recent));
      const lostMin = Math.max(
        LOSS_RATIO_MIN * usual.allowed,
        computeNoise(usual.allowed, recent.seconds, facts),
        computeToleratedLoss(facts, usual.allowed, isFromEdit),
      );
      if (lost > lostMin && !hasSeparateCauses(facts, harm)) return harm;
    }
  }
  return null;
}

/** Returns the fraction of requests that the harm still rejects, or 0 if it has ended. It ignores the time before `sinceMs`. */
export function measureHarm(
  { usual, isolate, isFromEdit }: Harm,
  history: TrafficHistory,
  sinceMs?: MonotonicMs,
): number {
  const periods = PERIODS_MS.map((lengthMs) => history.measureRecent(lengthMs, sinceMs));
  const period = periods.find(({ allowed, rejected }) => allowed + rejected > 0);
  if (period === undefined) return 0;
  const recent = isolate(period);
  // Without an edit to blame, the rejections that remain are an attack.
  if (!isFromEdit && recent.allowed > (1 - RECOVERY_MARGIN) * usual.allowed) return 0;
  const excess = computeRejectedRatio(recent) - computeRejectedRatio(usual);
  return excess > RECOVERY_MARGIN ? excess : 0;
}

/** Returns the requests per second that the fleet may lose without harm, for the alert. */
export function findToleratedLoss(facts: LimitFacts, now: MonotonicMs, isHarmful: boolean): number {
  const [, lengthMs] = PERIODS_MS;
  const recent = facts.history.measureRecent(lengthMs, facts.tightening?.atMs);
  const regulars = describeRegulars(facts, recent, lengthMs, now);
  if (!isHarmful && hasSeparateCauses(facts, regulars)) return Infinity;
  // Prometheus has its own idea of the usual traffic, so what depends on that is left to the replicas.
  return computeToleratedLoss(facts, Infinity, regulars.isFromEdit);
}

/** Describes the clients who send the limit's usual traffic. */
function describeRegulars(
  facts: LimitFacts,
  recent: Period,
  lengthMs: DurationMs,
  now: MonotonicMs,
): Harm {
  const { usual, isAssumed } = findUsual(facts, recent, lengthMs);
  const isFromEdit = isAssumed || isBlamedOnEdit(facts, usual, now);
  const isolate = (period: Period): Traffic => {
    if (facts.counters !== 'shared') return period;
    // A shared counter rejects everyone alike, so a newcomer who fills it crowds out the usual traffic.
    const sent = usual.allowed + usual.rejected;
    const rejected = sent * period.rejectionChance;
    return sent - rejected < period.allowed ? { allowed: sent - rejected, rejected } : period;
  };
  return { usual, isolate, isFromEdit };
}

/**
 * Describes the clients of a limit that has just been removed. Their allowed requests were in another history, so their
 * loss shows only as this limit's new rejections. Later, their requests are part of the usual traffic.
 */
function describeInherited(facts: LimitFacts, own: Traffic, now: MonotonicMs): Harm[] {
  const { atMs = -Infinity, predecessors = [] } = facts.tightening ?? {};
  if (now - atMs > USUAL_SPAN_AT_EDIT_MS) return [];
  const [lengthMs] = PERIODS_MS;
  const allowed = predecessors
    .map((history) => history.measureUsual(atMs, lengthMs, USUAL_SPAN_AT_EDIT_MS)?.allowed ?? 0)
    .reduce((sum, rate) => sum + rate, 0);
  if (allowed === 0) return [];
  const isolate = (period: Period): Traffic => {
    const rise = period.rejected - own.rejected - computeNoise(own.rejected, period.seconds, facts);
    const rejected = Math.min(Math.max(rise, 0), allowed);
    return { allowed: allowed - rejected, rejected };
  };
  return [{ usual: { allowed, rejected: 0 }, isolate, isFromEdit: true }];
}

function computeLoss(usual: Traffic, recent: Traffic): number {
  return Math.min(usual.allowed - recent.allowed, recent.rejected - usual.rejected);
}

/** If the clients' own behavior can be the cause, the timing must rule out a coincidence. */
function hasSeparateCauses(facts: LimitFacts, { usual, isFromEdit }: Harm): boolean {
  if (isFromEdit || !hasOwnQuotas(facts.counters)) return false;
  const [lengthMs] = PERIODS_MS;
  const minutes = [
    facts.history.measureRecent(lengthMs),
    ...facts.history.listOverlapping(lengthMs),
  ];
  return isCoincidence(minutes, usual, (rate) => computeNoise(rate, lengthMs / 1000, facts));
}

/**
 * A new limit, a new pod and the first traffic of the morning have no history. If the limit was reduced, and its
 * previous size would allow the rejected requests, they count as usual.
 */
function findUsual(
  facts: LimitFacts,
  recent: Period,
  lengthMs: DurationMs,
): { readonly usual: Traffic; readonly isAssumed: boolean } {
  const { history, tightening } = facts;
  const isAtEdit = tightening !== null && recent.startMs - tightening.atMs < lengthMs;
  // An edit that holds back only a few clients may be the response to an attack, which must not count as usual.
  const isSelective = rejectsFewClients(facts, recent);
  const spanAtEditMs = isSelective ? USUAL_SPAN_MS : USUAL_SPAN_AT_EDIT_MS;
  const usual = isAtEdit
    ? history.measureUsual(tightening.atMs, lengthMs, spanAtEditMs)
    : history.measureUsual(recent.startMs, lengthMs, USUAL_SPAN_MS);
  if (usual !== null && usual.allowed > 0) return { usual, isAssumed: false };
  const taken = recent.rejected - (usual?.rejected ?? 0);
  // Clients that exceed the previous size too were not the usual traffic.
  if (taken <= 0 || taken > computeTakenByEdit(facts) || isSelective)
    return { usual: recent, isAssumed: false };
  const assumed = { allowed: recent.allowed + taken, rejected: recent.rejected - taken };
  return { usual: assumed, isAssumed: true };
}

/** Compares the rejected clients with the fewest clients that can have sent the allowed requests. */
function rejectsFewClients(facts: LimitFacts, { allowed }: Traffic): boolean {
  if (facts.counters !== 'perClient' || facts.hasPlans || facts.size.windowMs === 0) return false;
  const allowance = computeAllowance(facts);
  return allowance > 0 && facts.clients * allowance < LOSS_RATIO_MIN * allowed;
}

function isBlamedOnEdit(facts: LimitFacts, usual: Traffic, now: MonotonicMs): boolean {
  const isRecent = now - (facts.tightening?.atMs ?? -Infinity) < EDIT_BLAME_MS;
  return isRecent && computeTakenByEdit(facts) > LOSS_RATIO_MIN * usual.allowed;
}

/** Returns the most requests per second that the edit can have taken from the rejected clients. */
function computeTakenByEdit(facts: LimitFacts): number {
  const { tightening, hasLockouts, clients, size } = facts;
  if (tightening === null) return 0;
  if (hasLockouts || tightening.factor === Infinity || size.windowMs === 0) return Infinity;
  return clients * computeAllowance(facts) * (tightening.factor - 1);
}

/**
 * Clients that use up their own quota lose traffic too, but no more than their limit let them have. A larger loss
 * means that other clients' requests are being counted as theirs, as behind a load balancer that hides addresses.
 */
function computeToleratedLoss(
  facts: LimitFacts,
  usualAllowed: number,
  isFromEdit: boolean,
): number {
  const { clients, size, counters, tightening } = facts;
  if (tightening?.isException === true) return Infinity;
  if (!hasOwnQuotas(counters) || (counters === 'single' && isFromEdit)) return 0;
  if (isFromEdit) return clients === 1 ? SINGLE_CLIENT_RATIO * usualAllowed : 0;
  // Slots have no rate, and a customer who was moved to a smaller plan had more than the limit now allows.
  if ((size.windowMs === 0 || facts.hasPlans) && clients <= EXHAUSTED_CLIENTS_MAX) return Infinity;
  if (size.windowMs === 0) return 0;
  return Math.min(clients, EXHAUSTED_CLIENTS_MAX) * computeAllowance(facts);
}

/** Returns the highest rate of requests that one client can have kept up for as long as the usual traffic has lasted. */
function computeAllowance({ size, history, hitsPerRequest }: LimitFacts): number {
  const spanMs = USUAL_FRACTION * Math.min(history.spanMs, USUAL_SPAN_MS);
  const burstMs = Math.max(spanMs, PERIODS_MS[0]);
  return (1000 * Math.max(size.requests / size.windowMs, size.capacity / burstMs)) / hitsPerRequest;
}

function hasOwnQuotas(counters: LimitFacts['counters']): boolean {
  return counters === 'single' || counters === 'perClient';
}

/** Returns the largest change of `rate` over `seconds` that chance explains. Each replica sees only its share. */
function computeNoise(rate: number, seconds: number, { replicas }: LimitFacts): number {
  return DEVIATIONS_MIN * Math.sqrt((rate * replicas) / seconds);
}

function computeRejectedRatio({ allowed, rejected }: Traffic): number {
  return rejected / (allowed + rejected);
}
