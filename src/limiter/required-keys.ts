/**
 * Implements `required_keys`, so that a client cannot bypass a limit by omitting the header that identifies the client.
 *
 * Envoy's end-of-stream call contains only the descriptors with `apply_on_stream_done`, so it usually lacks the
 * required key. Its payments (costs reported after the work is done), refunds and slot releases are applied anyway. The
 * response is still OVER_LIMIT, so a client gains nothing by imitating such a call. Envoy ignores the response to a
 * real end-of-stream call.
 */
import type { DomainRules } from '../core/rules/domain-rules.ts';
import type { Descriptor, RateLimitRequest } from '../core/rules/request.ts';
import { Check } from '../core/verdict/check.ts';
import { Code } from '../core/verdict/response.ts';
import { exceedsWholeLimit, getRequestedHits, hasCounter, hasExplicitCost } from './costs.ts';
import type { Decision, MissingKey } from './decision.ts';
import { isConcurrencyCheck } from './in-flight.ts';
import type { MarkedRule, PaymentMarkers } from './payment-markers.ts';

type KnownMarkers = Pick<PaymentMarkers, 'has'>;

const EVERY_RULE_MARKED: KnownMarkers = { has: () => true };

/**
 * Returns the first required key that no descriptor has, preferring one with `on_missing_key: closed`. A request that
 * has only refunds needs no key.
 */
export function findMissingKey(
  { descriptors }: RateLimitRequest,
  { requiredKeys, onLimit }: Pick<DomainRules, 'requiredKeys' | 'onLimit'>,
): MissingKey | null {
  let missing: MissingKey | null = null;
  for (const { key, isOpen } of requiredKeys ?? []) {
    if (descriptors.some(({ entries }) => entries.some((entry) => entry.key === key))) continue;
    if (missing === null || !isOpen) missing = { key, isRejected: !isOpen, onLimit };
    if (!isOpen) break;
  }
  if (missing === null) return null;
  const isOnlyRefunds =
    descriptors.length > 0 && descriptors.every((descriptor) => descriptor.isNegativeHits);
  return isOnlyRefunds ? null : missing;
}

/** The statuses of a request that is rejected for a missing key. They name no limit. Refunds get OK. */
export function createRejectedChecks({ descriptors }: RateLimitRequest): Check[] {
  return descriptors.map(({ isNegativeHits }) => {
    const check = new Check();
    if (!isNegativeHits) check.code = Code.OVER_LIMIT;
    return check;
  });
}

/**
 * For a request that lacks a required key, returns the rules whose payment markers must be read from the store. A
 * marker says that the rule's costs are payments (payment-markers.ts).
 */
export function findUnknownMarkers(decision: Decision, markers: KnownMarkers): MarkedRule[] {
  // With `on_missing_key: open`, markers matter only if they could exempt the request from being reported.
  if (!decision.isRejectedForMissingKey && !isExemptFromKeys(decision, EVERY_RULE_MARKED))
    return [];
  return decision.checks.flatMap((check, index) => {
    const hasCost = hasCounter(check) && !check.isRefund && getRequestedHits(decision, index) > 0;
    return hasCost && !markers.has(decision.request.domain, check.rule) ? [check.rule] : [];
  });
}

/**
 * Whether every descriptor is a payment, a refund or a slot release. Such a call reports the end of a request, so its
 * missing key is not the client's fault.
 */
export function isExemptFromKeys(decision: Decision, markers: KnownMarkers): boolean {
  const { checks, descriptors, request } = decision;
  const endOfStreamDescriptors = new Set<Descriptor>();
  for (const [index, check] of checks.entries()) {
    const descriptor = descriptors[index] as Descriptor;
    // A descriptor that matches no limit has no payment marker. Its `hits_addend` is the only sign of a payment.
    const isPayment = hasCounter(check)
      ? isPaymentWithoutKey(decision, index, markers)
      : descriptor.hitsAddend > 0;
    if (check.isRefund || isPayment) endOfStreamDescriptors.add(descriptor);
  }
  return (
    endOfStreamDescriptors.size > 0 &&
    request.descriptors.every((descriptor) => endOfStreamDescriptors.has(descriptor))
  );
}

/** A request that is rejected for a missing key keeps only its payments, refunds and checks with `charge: all`. */
export function keepEndOfStreamChecks(decision: Decision, markers: KnownMarkers): void {
  for (const [index, check] of decision.checks.entries()) {
    if (check.isRefund) continue;
    const isCharged =
      hasCounter(check) &&
      !isConcurrencyCheck(check) &&
      (isPaymentWithoutKey(decision, index, markers) ||
        (check.rule.countsRejected && check.hits > 0));
    if (!isCharged) check.drop();
  }
}

function isPaymentWithoutKey(decision: Decision, index: number, markers: KnownMarkers): boolean {
  const check = decision.checks[index] as Check;
  const hits = getRequestedHits(decision, index);
  if (!hasCounter(check) || hits === 0) return false;
  if (markers.has(decision.request.domain, check.rule)) return true;
  if (!hasExplicitCost(decision, index)) return false;
  return (
    check.rule.countsRejected || (!isConcurrencyCheck(check) && exceedsWholeLimit(hits, check))
  );
}
