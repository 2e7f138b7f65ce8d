/**
 * Implements `required_keys`, so that a client cannot bypass a limit by omitting the header that identifies the client.
 *
 * Envoy's end-of-stream call contains only the descriptors with `apply_on_stream_done`, so it usually lacks the
 * required key. A call with only reported costs, refunds and slot releases therefore needs no key. In any other call
 * these are applied too, and so are inferred payments. The response is then still OVER_LIMIT, so a client gains nothing
 * by imitating such a call. Envoy ignores the response to a real end-of-stream call.
 */
import type { DomainRules } from '../core/rules/domain-rules.ts';
import type { Descriptor, RateLimitRequest } from '../core/rules/request.ts';
import type { Rule } from '../core/rules/rule.ts';
import { Check } from '../core/verdict/check.ts';
import { Code } from '../core/verdict/response.ts';
import { getRequestedHits, hasCounter, hasExplicitCost } from './costs.ts';
import type { Decision, MissingKey } from './decision.ts';
import { isConcurrencyCheck } from './in-flight.ts';

export interface RequiredKeyOptions {
  /** Called for each client request that lacks one of its domain's `required_keys`. */
  readonly onKeyMissing?: (domain: string, key: string) => void;
}

/** The rules whose undeclared costs are inferred to be payments. */
interface KnownMarkers {
  has(domain: string, rule: Rule): boolean;
}

/**
 * Returns the first required key that no descriptor has, preferring one with `on_missing_key: closed`. A request that
 * has only refunds and `weir_cost=reported` descriptors needs no key.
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
  const isEndOfStream =
    descriptors.length > 0 &&
    descriptors.every(({ isNegativeHits, cost }) => isNegativeHits || cost === 'reported');
  return isEndOfStream ? null : missing;
}

export function needsNoKeys({ checks }: Decision): boolean {
  return checks.length > 0 && checks.every(needsNoKey);
}

function needsNoKey({ isRefund, cost }: Check): boolean {
  return isRefund || cost === 'reported';
}

/** The statuses of a request that is rejected for a missing key. They name no limit. Refunds get OK. */
export function createRejectedChecks({ descriptors }: RateLimitRequest): Check[] {
  return descriptors.map(({ isNegativeHits }) => {
    const check = new Check();
    if (!isNegativeHits) check.code = Code.OVER_LIMIT;
    return check;
  });
}

export function reportMissingKey(
  decision: Decision,
  { onKeyMissing }: RequiredKeyOptions,
  markers: KnownMarkers,
): void {
  const { missingKey, request } = decision;
  if (missingKey !== null && !isExemptFromKeys(decision, markers))
    onKeyMissing?.(request.domain, missingKey.key);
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
      : check.cost === 'undeclared' && descriptor.hitsAddend > 0;
    if (needsNoKey(check) || isPayment) endOfStreamDescriptors.add(descriptor);
  }
  return (
    endOfStreamDescriptors.size > 0 &&
    request.descriptors.every((descriptor) => endOfStreamDescriptors.has(descriptor))
  );
}

/** A request that is rejected for a missing key keeps only its payments, refunds and checks with `charge: all`. */
export function keepEndOfStreamChecks(decision: Decision, markers: KnownMarkers): void {
  for (const [index, check] of decision.checks.entries()) {
    if (needsNoKey(check)) continue;
    const isCharged =
      hasCounter(check) &&
      !isConcurrencyCheck(check) &&
      (isPaymentWithoutKey(decision, index, markers) ||
        (check.rule.countsRejected && check.hits > 0));
    if (!isCharged) check.drop();
  }
}

function isPaymentWithoutKey(decision: Decision, index: number, markers: KnownMarkers): boolean {
  const { checks, request } = decision;
  const check = checks[index] as Check;
  if (!hasCounter(check) || check.cost === 'upfront' || getRequestedHits(decision, index) === 0)
    return false;
  const isExplicit = hasExplicitCost(decision, index);
  return markers.has(request.domain, check.rule) || (isExplicit && check.rule.countsRejected);
}
