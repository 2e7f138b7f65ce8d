/**
 * A quota is a leased limit as the ledger sees it: either a count of hits per window or a rate with a burst. The ledger
 * identifies a quota by its counter key, which includes the unit. A quota's kind and unit therefore never change.
 */

import type { DurationMs, WallMs } from '../../time.ts';
import { getUnitMs, isUnit, Unit } from '../unit.ts';

/** `limit` hits per fixed window of `unit`, aligned like other counters. */
export interface CountQuota {
  readonly kind: 'count';
  /** From 0 to LIMIT_MAX. */
  readonly limit: number;
  readonly unit: Unit;
}

/** `limit` hits per `unit` at a steady pace, in bursts of at most `burst`. */
export interface RateQuota {
  readonly kind: 'rate';
  /** From 0 to LIMIT_MAX. */
  readonly limit: number;
  /** At most a day, which keeps RateBucket's arithmetic exact. */
  readonly unit: Unit;
  /** From 1 to LIMIT_MAX. A burst of 0 would reject everything. */
  readonly burst: number;
}

export type Quota = CountQuota | RateQuota;

/** The same maximum as in limits files. */
export const LIMIT_MAX = 2 ** 32 - 1;

/** A rate quota's burst is a tenth of its limit, so the hits in any one second exceed the limit by at most 10%. */
export const BURST_DIVISOR = 10;

/** Returns why the quota is invalid, or null. */
export function findQuotaProblem(quota: Quota): string | null {
  const { limit } = quota;
  const unit: number = quota.unit;
  if (!isIntegerUpTo(limit, LIMIT_MAX))
    return `invalid limit ${limit}: must be an integer from 0 to 2^32 - 1`;
  if (!isUnit(unit)) return `unknown unit ${unit}`;
  if (quota.kind === 'count') return null;
  if (unit > Unit.DAY) return 'invalid unit for a rate: must be second, minute, hour or day';
  const { burst } = quota;
  return burst >= 1 && isIntegerUpTo(burst, LIMIT_MAX)
    ? null
    : `invalid burst ${burst}: must be an integer from 1 to 2^32 - 1`;
}

export function isSameQuota(a: Quota, b: Quota): boolean {
  if (a.limit !== b.limit || !hasSameKindAndUnit(a, b)) return false;
  return a.kind === 'count' || (b.kind === 'rate' && a.burst === b.burst);
}

/** Whether one quota can replace the other for the same counter key. */
export function hasSameKindAndUnit(a: Quota, b: Quota): boolean {
  return a.kind === b.kind && a.unit === b.unit;
}

export function getQuotaUnitMs({ unit }: Quota): DurationMs {
  return getUnitMs(unit);
}

/** Returns the start of the window that contains `time`. */
export function computeWindowStart(quota: Quota, time: WallMs): WallMs {
  return time - (time % getQuotaUnitMs(quota));
}

function isIntegerUpTo(value: number, max: number): boolean {
  return Number.isSafeInteger(value) && value >= 0 && value <= max;
}

/**
 * Converts the limit of a `quota: leased` rule to a quota. Every replica must compute the same result. A per-second
 * limit becomes a rate quota, because a 1 s window is too short: shares need a Raft commit and are renewed every 2.5 s.
 * Longer units become count quotas.
 */
export function toLeasedQuota(limit: number, unit: Unit): Quota {
  if (unit !== Unit.SECOND) return { kind: 'count', limit, unit };
  return { kind: 'rate', limit, unit, burst: Math.max(1, Math.ceil(limit / BURST_DIVISOR)) };
}
