/**
 * Handles costs that are known only afterward, such as the tokens of a language model. The caller first sends a
 * zero-hit check, which asks whether quota is left, and reports the cost when the work is done. That payment must be
 * counted in full, even beyond the limit.
 *
 * Nothing in a request identifies it as a payment. An explicit `hits_addend` is treated as one in any of these cases:
 * - The rule is marked. A zero-hit check at any replica marks its rule for 12 to 24 hours, by setting a shared flag
 *   called the payment marker (payment-markers.ts).
 * - The cost exceeds the whole limit and some quota is left. Such a cost could otherwise never be counted.
 * - The limits file specifies `charge: all`.
 *
 * Any other cost is known in advance, and is rejected if it exceeds the remaining quota.
 */
import {
  type Descriptor,
  HITS_UNSET,
  type RateLimitRequest,
  resolveHits,
} from '../core/rules/request.ts';
import type { Rule } from '../core/rules/rule.ts';
import { Check } from '../core/verdict/check.ts';
import { ChargePolicy } from './counter-store.ts';
import type { Decision } from './decision.ts';
import { isConcurrencyCheck, isSlotRelease } from './in-flight.ts';
import type { MarkedRule, PaymentMarkers } from './payment-markers.ts';

export function hasAnyExplicitCost({ descriptors, hitsAddend }: RateLimitRequest): boolean {
  if (hitsAddend > 0) return true;
  for (let i = 0; i < descriptors.length; i++) {
    if (descriptors[i]?.hitsAddend !== HITS_UNSET) return true;
  }
  return false;
}

export function hasExplicitCost({ request, descriptors }: Decision, index: number): boolean {
  return request.hitsAddend > 0 || descriptors[index]?.hitsAddend !== HITS_UNSET;
}

/** The hits that the request specifies for the check at `index`. Later steps may change `check.hits`. */
export function getRequestedHits({ request, descriptors }: Decision, index: number): number {
  return resolveHits(descriptors[index] as Descriptor, request.hitsAddend);
}

export function hasCounter(check: Check): check is Check & { readonly rule: Rule } {
  return check.rule !== null && !check.rule.unlimited;
}

/** Always false for a limit of 0. Such a limit only rejects requests, and has no quota to pay from. */
export function exceedsWholeLimit(hits: number, { limit }: Check): boolean {
  return limit.capacity > 0 && hits > limit.capacity;
}

/** Whether the store never counts a charge that exceeds this limit, regardless of the `ChargePolicy`. */
export function isFreeWhenRejected({ limit }: Check): boolean {
  return limit.window.isMetered || limit.isLeased;
}

/**
 * `keep_periods` records an over-limit cost as allowed if it is a payment, and otherwise as rejected. Only the payment
 * marker can tell the two apart.
 */
export function needsMarkerForUsage({ rule }: Check): boolean {
  return rule?.options.keptPeriods !== undefined;
}

/**
 * Returns the rules whose payment markers must be read before the request is charged, or null. Usually a marker is read
 * only after the store has declined to count a cost (dropped-costs.ts). That is too late if the request would take a
 * concurrency slot, because a payment must not take one. It is also too late if the request has an idempotency key,
 * because a second charge could count a retry twice.
 */
export function findMarkersToReadFirst(
  decision: Decision,
  markers: PaymentMarkers,
): MarkedRule[] | null {
  const { checks, descriptors, request, requestId, policy } = decision;
  let rules: MarkedRule[] | null = null;
  for (let index = 0; index < checks.length; index++) {
    const check = checks[index] as Check;
    if (!hasCounter(check) || check.isRefund || check.hits === 0) continue;
    const isNeeded = isConcurrencyCheck(check)
      ? check.hits > 1 && !descriptors.some(isSlotRelease)
      : requestId !== '' &&
        (policy !== ChargePolicy.ALL || isFreeWhenRejected(check) || needsMarkerForUsage(check));
    if (isNeeded && hasExplicitCost(decision, index) && !markers.has(request.domain, check.rule)) {
      (rules ??= []).push(check.rule);
    }
  }
  return rules;
}

/**
 * Determines which checks are payments and which are zero-hit checks. Each zero-hit check marks its rule. Returns the
 * rules whose markers are due to be written to the shared store, or null.
 */
export function classifyCosts(decision: Decision, markers: PaymentMarkers): MarkedRule[] | null {
  const { checks, descriptors, request, policy } = decision;
  const isEndOfStream = descriptors.some(isSlotRelease);
  let rulesToWrite: MarkedRule[] | null = null;
  // A payment may carry the same idempotency key as its zero-hit check. Appending the costs to the key keeps the
  // payment from looking like a retry.
  if (decision.requestId !== '') decision.requestId += formatCostSuffix(decision);
  for (const [index, check] of checks.entries()) {
    if (!hasCounter(check)) continue;
    const { rule, hits, isRefund } = check;
    if (hits === 0 && !isRefund && markers.set(request.domain, rule))
      (rulesToWrite ??= []).push(rule);
    const isExplicit = hasExplicitCost(decision, index);
    const isMarked = isExplicit && hits > 0 && markers.has(request.domain, rule);
    // Many clients send the default cost of 1 explicitly, so it is no sign of a payment.
    if (isConcurrencyCheck(check)) classifySlot(check, isEndOfStream || (isMarked && hits > 1));
    else if (!isRefund) classifyCost(check, { policy, isExplicit, isMarked });
    if (check.isPayment) decision.hasPayments = true;
  }
  return rulesToWrite;
}

/**
 * Returns the suffix for the idempotency key. Release 0.2.0 appends no suffix. The suffix is empty for refunds and the
 * default cost, so that their retries have the same key on old and new replicas during an upgrade.
 */
function formatCostSuffix({ checks }: Decision): string {
  if (checks.every(({ isRefund }) => isRefund)) return '';
  if (checks.every(({ hits, isRefund }) => hits === 1 && !isRefund)) return '';
  return ` ${checks.map(({ hits, isRefund }) => (isRefund ? -hits : hits)).join(' ')}`;
}

interface CostContext {
  readonly policy: ChargePolicy;
  readonly isExplicit: boolean;
  readonly isMarked: boolean;
}

function classifyCost(check: Check, { policy, isExplicit, isMarked }: CostContext): void {
  const isFree = isFreeWhenRejected(check);
  if (check.hits === 0) check.requiresQuota = policy === ChargePolicy.ALL_OR_NOTHING || isFree;
  else if (isMarked) check.isPayment = true;
  else if (check.rule?.countsRejected) check.isPayment = policy !== ChargePolicy.ALL || isFree;
  else if (isExplicit && exceedsWholeLimit(check.hits, check)) {
    check.isPayment = true;
    // Count this cost only if some quota is left. Otherwise a client whose requests are all rejected could keep a
    // shared counter exhausted forever.
    check.requiresQuota = check.limit.window.isMetered;
  }
}

/** A request takes one concurrency slot, whatever it costs. A payment or an end-of-stream call takes none. */
function classifySlot(check: Check, takesNoSlot: boolean): void {
  if (check.isRefund) check.hits = Math.min(1, check.hits);
  else {
    check.isRefund = takesNoSlot;
    check.hits = takesNoSlot ? 0 : 1;
  }
}

/**
 * Moves the payments into a separate group, so that a rejection cannot keep them from being counted. The store charges
 * that group first. If a payment can reject the request, a zero-hit check of its counter stays in the original group.
 * That check prevents the other charges if the payment has exceeded its limit.
 */
export function separatePayments(decision: Decision): void {
  const { charges, deadlineMs, requestId, isForcedLocal } = decision;
  const payments = charges.filter(({ isPayment }) => isPayment);
  if (payments.length === charges.length) decision.policy = ChargePolicy.ALL;
  else if (payments.length > 0) {
    const others = charges.filter(({ isPayment }) => !isPayment);
    decision.charges = [
      ...others,
      ...payments.filter(canPreventOtherCharges).map(createZeroHitCheck),
    ];
    decision.payments = {
      charges: payments,
      policy: ChargePolicy.ALL,
      deadlineMs,
      // Both groups may name the same counters on one Redis Cluster node. With the same idempotency key, the second
      // would look like a retry of the first.
      requestId: requestId === '' ? '' : `${requestId} paid`,
      isForcedLocal,
      failure: null,
    };
  }
}

/**
 * Whether exceeding this payment's limit prevents the request's other charges. An ordinary payment does not, because
 * the work is already done.
 */
function canPreventOtherCharges(payment: Check): boolean {
  const { isBinding, rule, hits } = payment;
  return isBinding && (rule?.countsRejected === true || exceedsWholeLimit(hits, payment));
}

function createZeroHitCheck(payment: Check): Check {
  const requiresQuota = payment.requiresQuota || payment.limit.isLeased;
  return Object.assign(new Check(), payment, { hits: 0, isPayment: false, requiresQuota });
}
