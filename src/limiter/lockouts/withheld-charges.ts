/**
 * Finds a request's checks that have `block_for`, and applies running lockouts to the request's charges. A payment is a
 * cost that is reported after the work is done (costs.ts).
 */
import type { DurationMs } from '../../core/time.ts';
import { type Check, isWorkDone } from '../../core/verdict/check.ts';
import { isInQuotaMode } from '../../core/verdict/quota-groups.ts';
import { isCustomerBlocked } from '../blocked-customers.ts';
import { getRequestedHits, hasCounter, hasNonDefaultCost } from '../costs.ts';
import type { Decision } from '../decision.ts';
import { isConcurrencyCheck, isSlotRelease } from '../in-flight.ts';
import {
  buildLockoutKey,
  getLockoutMs,
  isShadowLockout,
  type LockoutKeyOptions,
} from './lockout-marker.ts';

/** A check whose limit has `block_for`, and the state of its counter's lockout. */
export interface LockoutState {
  readonly check: Check;
  /** The position in `Decision.checks`. */
  readonly index: number;
  /** The key of the counter that stores the lockout (lockout-marker.ts). */
  readonly key: string;
  readonly isShadow: boolean;
  /** The time until the lockout ends, or 0 if the counter is not locked out. */
  remainingMs: DurationMs;
  /**
   * Where `remainingMs` comes from. `local` is this process's memory, used if the store gave no reading. `overload` is
   * the same memory, used to skip the store during overload.
   */
  source: 'store' | 'local' | 'overload';
}

/**
 * Returns the checks with `block_for`, or null if there are none. Lockouts do not apply to refunds, to calls that
 * release concurrency slots, or to requests rejected by `required_keys`. A reported cost is listed only if it can start
 * a lockout.
 */
export function listLockoutStates(
  decision: Decision,
  options: LockoutKeyOptions,
): LockoutState[] | null {
  const { checks, descriptors, isRejectedForMissingKey } = decision;
  const isExempt = isRejectedForMissingKey || descriptors.some(isSlotRelease);
  let states: LockoutState[] | null = null;
  for (let index = 0; index < checks.length; index++) {
    const check = checks[index] as Check;
    if (getLockoutMs(check) === 0 || check.isRefund || isCustomerBlocked(check)) continue;
    const isReport = check.cost === 'reported';
    if (isReport ? check.rule?.countsRejected !== true : isExempt) continue;
    (states ??= []).push({
      check,
      index,
      key: buildLockoutKey(check, options),
      isShadow: isShadowLockout(check, options),
      remainingMs: 0,
      source: isReport ? 'store' : 'local',
    });
  }
  return states;
}

/**
 * Whether the check at `index` is a zero-hit check, and the same request has a payment to the same counter. Another
 * region sends such a pair to report a request that it has already allowed (envoy/multi-region.yaml). No client is
 * waiting for the result, so the check must not start a lockout.
 */
export function isPartOfPayment(decision: Decision, index: number): boolean {
  if (getRequestedHits(decision, index) > 0) return false;
  const { key, limit } = decision.checks[index] as Check;
  return decision.checks.some(
    (other) =>
      other.isPayment &&
      other.key === key &&
      other.limit.window.id === limit.window.id &&
      isWorkDone(other),
  );
}

/** Whether a running lockout rejects the request, regardless of its other limits. */
export function isRejectedByLockout(
  lockouts: readonly LockoutState[],
  isGlobalQuotaMode: boolean,
): boolean {
  return lockouts.some(
    (lockout) => isEnforced(lockout) && !isInQuotaMode(lockout.check.rule, isGlobalQuotaMode),
  );
}

function isEnforced({ remainingMs, isShadow }: LockoutState): boolean {
  return remainingMs > 0 && !isShadow;
}

/**
 * Turns the charges of a locked-out request into reads, which still provide the headers and the retry delay. A lockout
 * in `quota_mode` does not reject the request, so it affects only its own counter.
 *
 * A payment is still counted. So is an undeclared cost of a limit with `charge: all`, because the work may already have
 * been done.
 */
export function withholdCharges(
  decision: Decision,
  lockouts: readonly LockoutState[],
  isGlobalQuotaMode: boolean,
): void {
  const { checks } = decision;
  const enforced = lockouts.filter(isEnforced);
  if (enforced.length === 0) return;
  const isRejected = isRejectedByLockout(enforced, isGlobalQuotaMode);
  decision.withheld = new Set();
  let hasRemovedHits = false;
  for (const [index, check] of checks.entries()) {
    const lockout = enforced.find((candidate) => candidate.check === check);
    if ((lockout === undefined && !isRejected) || check.isRefund) continue;
    if (!hasCounter(check) || mayBePayment(decision, index)) continue;
    decision.withheld.add(check);
    if (check.isKnownOver) continue;
    if (check.hits > 0) {
      // `requiresQuota` makes the store report the time until one hit is allowed again.
      check.requiresQuota =
        lockout !== undefined && check.hits === 1 && check.limit.window.isMetered;
      check.hits = 0;
      check.isPayment = false;
      hasRemovedHits = true;
    }
    if (lockout?.source === 'overload')
      decision.charges = decision.charges.filter((charge) => charge !== check);
  }
  decision.hasPayments = checks.some(({ isPayment }) => isPayment);
  // Change the idempotency key, or a retry after the lockout would get these readings again and go uncounted.
  if (hasRemovedHits && decision.requestId !== '') decision.requestId += ' blocked';
}

function mayBePayment(decision: Decision, index: number): boolean {
  const check = decision.checks[index] as Check;
  if (isConcurrencyCheck(check) || check.cost === 'upfront') return false;
  if (isWorkDone(check)) return true;
  return check.rule?.countsRejected === true && hasNonDefaultCost(decision, index);
}
