/**
 * Handles dropped costs: explicit `hits_addend` values that the store did not count because they exceeded the remaining
 * quota. That is correct for a cost known in advance, but loses usage if the cost was a payment (a cost that is
 * reported after the work is done).
 *
 * A payment follows a zero-hit check, possibly at another replica. That check marks the rule with a flag in the shared
 * store, called a marker (payment-markers.ts). So before responding, the limiter reads the markers of the rules with
 * dropped costs. If a rule is marked, its cost is charged again as a payment. Requests within their limits never wait
 * for this read. A replica remembers that a rule is marked, but rereads the marker of an unmarked rule every time.
 */
import type { Rule } from '../../core/rules/rule.ts';
import type { Check } from '../../core/verdict/check.ts';
import { exceedsLimit } from '../../core/verdict/evaluate.ts';
import { isOver } from '../../core/verdict/reading.ts';
import { isCustomerBlocked } from '../blocked-customers.ts';
import { type KnownOverOptions, revokeCachedRejection } from '../cache/known-over.ts';
import { applyPolicy } from '../charge.ts';
import { getRequestedHits, hasCounter, hasExplicitCost } from '../costs.ts';
import { ChargePolicy } from '../counter-store.ts';
import type { Decision } from '../decision.ts';
import { isConcurrencyCheck } from '../in-flight.ts';
import type { MarkedRule, PaymentMarkers } from './payment-markers.ts';

/** Whether the check has a counter, and neither its descriptor nor its rule declares its cost. */
export function isUndeclared(check: Check): check is Check & { readonly rule: Rule } {
  return (check.cost === 'undeclared' || check.cost === 'inferred') && hasCounter(check);
}

/**
 * `keep_periods` records an over-limit cost as allowed if it is a payment, and otherwise as rejected. Only the payment
 * marker can tell the two apart.
 */
export function needsMarkerForUsage({ rule }: Check): boolean {
  return rule?.options.keptPeriods !== undefined;
}

/** Returns the rules whose markers must be read because a cost may have been a payment, or null. */
export function findUnconfirmedCosts(
  decision: Decision,
  markers: PaymentMarkers,
): MarkedRule[] | null {
  const { checks, request, policy } = decision;
  if (!checks.some(exceedsLimit) || decision.requestId !== '' || !hasStoreReadings(decision)) {
    return null;
  }
  const isRejected = policy !== ChargePolicy.ALL && checks.some(preventsOtherCharges);
  // A cost that exceeded its limit may have been counted anyway. Its marker still matters if the cost prevented other
  // charges, or if the over-limit cache will now drop the next costs for its counter.
  const hasSideEffects = decision.cacheReadAt > 0 || (isRejected && decision.charges.length > 1);
  let rules: MarkedRule[] | null = null;
  for (const [index, check] of checks.entries()) {
    if (!isPossiblePayment(decision, index)) continue;
    // A marked rule does not prove that this cost was charged as a payment. This process may have learned of the marker
    // after it sent the charge.
    if (check.isPayment && markers.has(request.domain, check.rule as Rule)) continue;
    const isUnconfirmed = check.isKnownOver
      ? policy !== ChargePolicy.ALL
      : check.appliedHits === 0 || (hasSideEffects && isOver(check));
    if (isUnconfirmed || needsMarkerForUsage(check)) (rules ??= []).push(check.rule as Rule);
  }
  return rules;
}

/**
 * Turns the dropped costs of marked rules into payments, and sets `decision.charges` to what is still to be charged.
 * Returns false if nothing is left to charge.
 */
export function recoverPayments(
  decision: Decision,
  markers: PaymentMarkers,
  options: KnownOverOptions,
): boolean {
  const { checks, request, policy } = decision;
  const payments: Check[] = [];
  const unchargedChecks: Check[] = [];
  let isAnyMarked = false;
  let isRejectedByNonPayment = false;
  for (const [index, check] of checks.entries()) {
    if (!hasCounter(check) || isWithheld(decision, check)) continue;
    const isPayment = isPossiblePayment(decision, index) && markers.has(request.domain, check.rule);
    if (isPayment) isAnyMarked = true;
    else if (preventsOtherCharges(check)) isRejectedByNonPayment = true;
    if (check.isRefund || check.appliedHits > 0) continue;
    if (isPayment) payments.push(check);
    else if (!check.isKnownOver && !check.isPayment) unchargedChecks.push(check);
  }
  // An all-or-nothing group can always be sent again, because its rejection charged nothing.
  const resendsGroup =
    decision.isAllOrNothing || (policy !== ChargePolicy.ALL && !isRejectedByNonPayment);
  const resent = resendsGroup ? [...payments, ...unchargedChecks] : payments;
  if (!isAnyMarked || resent.length === 0) return false;
  for (const check of payments) {
    check.isPayment = true;
    if (check.isKnownOver) revokeCachedRejection(check, decision, options);
  }
  prepareRecharge(decision, resent, resendsGroup);
  return true;
}

function prepareRecharge(decision: Decision, resent: Check[], resendsGroup: boolean): void {
  const { checks, charges } = decision;
  // The over-limit cache may have turned charges into reads. This restores the hits of those that are sent again.
  for (const check of resent) {
    check.hits = isConcurrencyCheck(check) ? 1 : getRequestedHits(decision, checks.indexOf(check));
  }
  const zeroHitChecks = charges.filter(
    (charge) => isWithheld(decision, charge) || !checks.includes(charge),
  );
  decision.charges = resendsGroup ? [...resent, ...zeroHitChecks] : resent;
  decision.inference = 'recharging';
  decision.markerWrite = null;
  decision.payments = null;
  decision.hasPayments = true;
  // A payment must be counted even if its caller has stopped waiting.
  decision.deadlineMs = 0;
  applyPolicy(decision);
}

/**
 * Reports each cost above 1 that was dropped although its counter had quota left. A dropped cost leaves the count
 * unchanged. If such costs are really payments that Weir did not recognize, the usage is lost and the limit is never
 * reached.
 */
export function reportDroppedCosts(
  decision: Decision,
  report: (domain: string, rule: Rule) => void,
): void {
  const { checks, request } = decision;
  if (!checks.some(exceedsLimit) || !hasStoreReadings(decision)) return;
  for (const [index, check] of checks.entries()) {
    const isTooLarge = check.hits > 1 && isOver(check) && check.before < check.limit.capacity;
    if (isTooLarge && isPossiblePayment(decision, index) && check.appliedHits === 0) {
      report(request.domain, check.rule as Rule);
    }
  }
}

function isWithheld({ withheld }: Decision, check: Check): boolean {
  return withheld?.has(check) === true;
}

function preventsOtherCharges(check: Check): boolean {
  return check.isBinding && exceedsLimit(check) && !(check.cost === 'reported' && check.isPayment);
}

/** Whether the check at `index` has an explicit cost that is a payment if its rule is marked. */
function isPossiblePayment(decision: Decision, index: number): boolean {
  const check = decision.checks[index] as Check;
  if (!isUndeclared(check) || check.isRefund || isConcurrencyCheck(check)) return false;
  if (isCustomerBlocked(check) || isWithheld(decision, check)) return false;
  return hasExplicitCost(decision, index) && getRequestedHits(decision, index) > 0;
}

/** False during an outage. Markers are not read then, because the read would fail too and only delay the response. */
function hasStoreReadings({ failure, payments, checks }: Decision): boolean {
  if (failure !== null || (payments !== null && payments.failure !== null)) return false;
  return checks.every(({ degraded }) => degraded === null);
}
