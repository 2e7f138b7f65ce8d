/**
 * Finds a request's checks that have `block_for`, and applies running blocks to the request's charges. A payment is a
 * cost that is reported after the work is done (costs.ts).
 */
import { HITS_UNSET } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { DurationMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import { isCustomerBlocked } from '../blocked-customers.ts';
import { getRequestedHits, hasCounter } from '../costs.ts';
import type { Decision } from '../decision.ts';
import { isConcurrencyCheck, isSlotRelease } from '../in-flight.ts';
import type { PaymentMarkers } from '../payment-markers.ts';
import { type BlockKeyOptions, buildBlockKey, getBlockMs, isShadowBlock } from './block-marker.ts';

/** A check whose limit has `block_for`, and the state of its counter's block. */
export interface Blockable {
  readonly check: Check;
  /** The position in `Decision.checks`. */
  readonly index: number;
  /** The key of the counter that stores the block (block-marker.ts). */
  readonly key: string;
  readonly isShadow: boolean;
  /** The time until the block ends, or 0 if the counter is not blocked. */
  remainingMs: DurationMs;
  /**
   * Where `remainingMs` comes from. `local` is this process's memory, used if the store gave no reading. `overload` is
   * the same memory, used to skip the store during overload.
   */
  source: 'store' | 'local' | 'overload';
}

/**
 * Returns the checks with `block_for`, or null if there are none. Blocks do not apply to refunds, to calls that release
 * concurrency slots, or to requests rejected by `required_keys`.
 */
export function listBlockable(decision: Decision, options: BlockKeyOptions): Blockable[] | null {
  const { checks, descriptors, isRejectedForMissingKey } = decision;
  let blockable: Blockable[] | null = null;
  for (let index = 0; index < checks.length; index++) {
    const check = checks[index] as Check;
    if (getBlockMs(check) === 0 || check.isRefund || isCustomerBlocked(check)) continue;
    (blockable ??= []).push({
      check,
      index,
      key: buildBlockKey(check, options),
      isShadow: isShadowBlock(check, options),
      remainingMs: 0,
      source: 'local',
    });
  }
  if (blockable === null || isRejectedForMissingKey) return null;
  return descriptors.some(isSlotRelease) ? null : blockable;
}

/**
 * Whether the check at `index` has an explicit cost that may be a payment. A request-level `hits_addend` of 1 does not
 * count, because many clients send that default explicitly.
 */
export function hasNonDefaultCost({ request, descriptors }: Decision, index: number): boolean {
  const hits = descriptors[index]?.hitsAddend;
  return hits === HITS_UNSET ? request.hitsAddend > 1 : hits !== 0;
}

/**
 * Whether the check at `index` has a payment: its cost is explicit, and its rule has recently received a zero-hit
 * check.
 */
export function isPaidAfterward(
  decision: Decision,
  index: number,
  markers: PaymentMarkers,
): boolean {
  const { rule } = decision.checks[index] as Check;
  return hasNonDefaultCost(decision, index) && markers.has(decision.request.domain, rule as Rule);
}

/**
 * Whether the check at `index` is a zero-hit check, and the same request has a payment to the same counter. Another
 * region sends such a pair to report a request that it has already allowed (envoy/multi-region.yaml). No client is
 * waiting for the result, so the check must not start a block.
 */
export function isPartOfPayment(
  decision: Decision,
  index: number,
  markers: PaymentMarkers,
): boolean {
  if (getRequestedHits(decision, index) > 0) return false;
  const { key, limit } = decision.checks[index] as Check;
  return decision.checks.some(
    (other, otherIndex) =>
      other.isPayment &&
      other.key === key &&
      other.limit.window.id === limit.window.id &&
      isPaidAfterward(decision, otherIndex, markers),
  );
}

/** Whether a running block rejects the request, regardless of its other limits. */
export function isRejectedByBlock(
  blocks: readonly Blockable[],
  isGlobalQuotaMode: boolean,
): boolean {
  if (isGlobalQuotaMode) return false;
  return blocks.some((block) => isEnforced(block) && block.check.rule?.quotaMode === false);
}

function isEnforced({ remainingMs, isShadow }: Blockable): boolean {
  return remainingMs > 0 && !isShadow;
}

/**
 * Turns the charges of a blocked request into reads, which still provide the headers and the retry delay. A block in
 * `quota_mode` does not reject the request, so it affects only its own counter.
 *
 * An explicit cost is still counted if it is a payment or its limit has `charge: all`, because the work may already
 * have been done.
 */
export function withholdCharges(
  decision: Decision,
  blocks: readonly Blockable[],
  markers: PaymentMarkers,
  isGlobalQuotaMode: boolean,
): void {
  const { checks } = decision;
  const enforced = blocks.filter(isEnforced);
  if (enforced.length === 0) return;
  const isRejected = isRejectedByBlock(enforced, isGlobalQuotaMode);
  for (const [index, check] of checks.entries()) {
    const block = enforced.find((candidate) => candidate.check === check);
    if ((block === undefined && !isRejected) || check.isRefund || check.isKnownOver) continue;
    if (!hasCounter(check) || mayBePayment(decision, index, markers)) continue;
    if (check.hits > 0) {
      // `requiresQuota` makes the store report the time until one hit is allowed again.
      check.requiresQuota = block !== undefined && check.hits === 1 && check.limit.window.isMetered;
      check.hits = 0;
      check.isPayment = false;
      decision.hasWithheldCharges = true;
    }
    if (block?.source === 'overload')
      decision.charges = decision.charges.filter((charge) => charge !== check);
  }
  decision.hasPayments = checks.some(({ isPayment }) => isPayment);
  // Change the idempotency key, or a retry after the block would get these readings again and go uncounted.
  if (decision.hasWithheldCharges && decision.requestId !== '') decision.requestId += ' blocked';
}

function mayBePayment(decision: Decision, index: number, markers: PaymentMarkers): boolean {
  const check = decision.checks[index] as Check;
  if (isConcurrencyCheck(check) || !hasNonDefaultCost(decision, index)) return false;
  return isPaidAfterward(decision, index, markers) || check.rule?.countsRejected === true;
}
