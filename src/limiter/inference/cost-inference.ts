/**
 * Guesses which undeclared costs are payments (costs reported after the work is done). A caller that pays afterward
 * first sends a zero-hit check, which asks whether quota is left. That check marks its rule for 12 to 24 hours, at every
 * replica (payment-markers.ts). The explicit costs of a marked rule are treated as payments.
 *
 * This folder is the only user of the markers. The rest of the limiter sees the result in `Check.cost`.
 */
import type { Rule } from '../../core/rules/rule.ts';
import type { WallMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import { isCustomerBlocked } from '../blocked-customers.ts';
import { type ChargeOptions, charge, listGroups } from '../charge.ts';
import {
  applyCosts,
  type CostOptions,
  getRequestedHits,
  hasNonDefaultCost,
  isFreeWhenRejected,
} from '../costs.ts';
import { type ChargeListener, ChargePolicy } from '../counter-store.ts';
import { Decision } from '../decision.ts';
import { isConcurrencyCheck, isSlotRelease } from '../in-flight.ts';
import { MarkerCall } from '../markers.ts';
import type { DomainOverride } from '../override-source.ts';
import {
  isExemptFromKeys,
  keepEndOfStreamChecks,
  type RequiredKeyOptions,
  reportMissingKey,
} from '../required-keys.ts';
import {
  findUnconfirmedCosts,
  hasExplicitCost,
  isUndeclared,
  needsMarkerForUsage,
  recoverPayments,
  reportDroppedCosts,
} from './dropped-costs.ts';
import { type MarkedRule, type PaymentMarkerOptions, PaymentMarkers } from './payment-markers.ts';

export interface InferenceOptions
  extends PaymentMarkerOptions,
    ChargeOptions,
    CostOptions,
    RequiredKeyOptions {
  /** Called for each undeclared cost above 1 that was not counted although its counter had quota left. */
  readonly onCostDropped?: (domain: string, rule: Rule) => void;
}

/** Whether a request with costs, or without a required key, depends on the payment markers. */
export function needsInference({ checks }: Decision): boolean {
  return checks.some(isUndeclared);
}

export class CostInference {
  readonly #markers: PaymentMarkers;
  readonly #options: InferenceOptions;
  readonly #onCharged: (decision: Decision) => void;
  readonly #chargeListener: ChargeListener = {
    onComplete: (groups) => {
      for (const group of groups) {
        if (group instanceof Decision) this.#confirmCosts(group);
        else if (group instanceof MarkerCall) this.#markers.complete(group);
      }
    },
  };
  readonly #recoveryListener: ChargeListener = {
    onComplete: (groups) => {
      for (const group of groups) if (group instanceof Decision) this.#finish(group);
    },
  };

  /** `onCharged` receives each request when its checks have their readings. */
  constructor(options: InferenceOptions, onCharged: (decision: Decision) => void) {
    this.#markers = new PaymentMarkers(options);
    this.#options = options;
    this.#onCharged = onCharged;
  }

  /** Runs the limiter's charge step. That may take a marker read before the charge, or a read and a charge after it. */
  charge(decision: Decision, override: DomainOverride | null): void {
    // While an override forces the domain's mode, its requests must not use the shared store, even for markers.
    const isShared = this.#markers.isShared && (override === null || override.forced === null);
    if (decision.missingKey?.isRejected === false) this.#reportOpenMissingKey(decision, isShared);
    const isNeeded = decision.isRejectedForMissingKey ? hasHits : needsMarkerFirst;
    const rules = isShared ? this.#listUnknownMarkers(decision, isNeeded) : null;
    if (rules === null) this.#charge(decision, override, isShared);
    else this.#readThen(decision, rules, () => this.#charge(decision, override, isShared));
  }

  /**
   * Reads the markers that a request with `block_for` needs, because a lockout does not apply to payments. The read
   * runs beside that of the lockouts, so it adds no round trip. `done` is also called if the store fails.
   */
  prefetch(decision: Decision, done: () => void): void {
    const isShared = this.#markers.isShared && !decision.isForcedLocal;
    const rules = isShared ? this.#listUnknownMarkers(decision, hasNonDefaultCost) : null;
    if (rules === null) done();
    else this.#markers.read(decision, rules, done);
  }

  /** Returns when the rule's marker expires, or null if it has none. If the store fails, only known markers count. */
  async findEnd(domain: string, rule: MarkedRule): Promise<WallMs | null> {
    const markers = this.#markers;
    const trigger = { request: { domain }, deadlineMs: 0 };
    if (markers.isShared) await new Promise<void>((done) => markers.read(trigger, [rule], done));
    const remainingMs = markers.getRemainingMs(domain, rule);
    return remainingMs > 0 ? this.#options.wallNow() + remainingMs : null;
  }

  /** With `on_missing_key: open`, the markers decide only whether to report, so the request does not wait for them. */
  #reportOpenMissingKey(decision: Decision, isShared: boolean): void {
    const mayBeExempt = isShared && isExemptFromKeys(decision, { has: () => true });
    const rules = mayBeExempt ? this.#listUnknownMarkers(decision, hasHits) : null;
    const report = (): void => reportMissingKey(decision, this.#options, this.#markers);
    if (rules === null) report();
    else this.#markers.read(decision, rules, report);
  }

  #charge(decision: Decision, override: DomainOverride | null, isShared: boolean): void {
    if (decision.isRejectedForMissingKey) {
      reportMissingKey(decision, this.#options, this.#markers);
      keepEndOfStreamChecks(decision, this.#markers);
    }
    let rulesToWrite: MarkedRule[] | null = null;
    if (decision.hasCosts) {
      rulesToWrite = this.#markAndInfer(decision);
      applyCosts(decision, this.#options);
      if (decision.blocks !== null) this.#labelPayments(decision);
    }
    charge(decision, override, this.#options);
    const groups = listGroups(decision);
    const needsStore = groups.length > 0;
    if (rulesToWrite !== null && isShared)
      groups.unshift(this.#markers.createWrite(decision, rulesToWrite));
    if (groups.length > 0) this.#options.store.charge(groups, this.#chargeListener);
    if (!needsStore) this.#finish(decision);
  }

  /**
   * Marks the rules of zero-hit checks, and makes the costs of marked rules payments. Returns the rules whose markers
   * are due to be written to the shared store, or null.
   */
  #markAndInfer(decision: Decision): MarkedRule[] | null {
    const { domain } = decision.request;
    let rulesToWrite: MarkedRule[] | null = null;
    for (const [index, check] of decision.checks.entries()) {
      if (!isUndeclared(check) || check.isRefund) continue;
      if (check.hits === 0) {
        if (this.#markers.set(domain, check.rule)) (rulesToWrite ??= []).push(check.rule);
      } else if (hasExplicitCost(decision, index) && this.#markers.has(domain, check.rule)) {
        // Many clients send the default cost of 1 explicitly, so such a request still takes its concurrency slot.
        check.isPayment = check.hits > 1 || !isConcurrencyCheck(check);
      }
    }
    return rulesToWrite;
  }

  /** If the store did not count a cost, reads its rule's marker, and charges the cost again if it was a payment. */
  #confirmCosts(decision: Decision): void {
    const mayHaveDropped = decision.hasCosts && this.#markers.isShared;
    const rules = mayHaveDropped ? findUnconfirmedCosts(decision, this.#markers) : null;
    if (rules === null) this.#finish(decision);
    else this.#readThen(decision, rules, () => this.#recoverPayments(decision));
  }

  #recoverPayments(decision: Decision): void {
    if (!recoverPayments(decision, this.#markers)) this.#finish(decision);
    else this.#options.store.charge(listGroups(decision), this.#recoveryListener);
  }

  #finish(decision: Decision): void {
    const { onCostDropped } = this.#options;
    if (decision.hasCosts) {
      this.#labelPayments(decision);
      if (onCostDropped) reportDroppedCosts(decision, onCostDropped);
    }
    this.#onCharged(decision);
  }

  /** A call that releases a concurrency slot ends a request, so its costs are for finished work even without a marker. */
  #labelPayments(decision: Decision): void {
    const { checks, descriptors, request } = decision;
    const isEndOfStream = descriptors.some(isSlotRelease);
    for (const [index, check] of checks.entries()) {
      if (!isUndeclared(check) || check.isRefund) continue;
      // A blocked customer's undeclared costs are never counted, so they are not payments.
      const mayBePayment = hasNonDefaultCost(decision, index) && !isCustomerBlocked(check);
      if (isEndOfStream || (mayBePayment && this.#markers.has(request.domain, check.rule)))
        check.cost = 'inferred';
    }
  }

  /** Returns the rules of the selected checks that this process does not know to be marked, or null. */
  #listUnknownMarkers(
    decision: Decision,
    isSelected: (decision: Decision, index: number) => boolean,
  ): MarkedRule[] | null {
    let rules: MarkedRule[] | null = null;
    for (const [index, check] of decision.checks.entries()) {
      if (!isUndeclared(check) || check.isRefund || !isSelected(decision, index)) continue;
      if (!this.#markers.has(decision.request.domain, check.rule)) (rules ??= []).push(check.rule);
    }
    return rules;
  }

  #readThen(decision: Decision, rules: readonly MarkedRule[], proceed: () => void): void {
    this.#markers.read(decision, rules, () => {
      try {
        proceed();
      } catch (error) {
        decision.listener.crashed(error);
      }
    });
  }
}

function hasHits(decision: Decision, index: number): boolean {
  return getRequestedHits(decision, index) > 0;
}

/**
 * Usually a marker is read only after the store has declined to count a cost (dropped-costs.ts). That is too late if
 * the request would take a concurrency slot, because a payment must not take one. It is also too late if the request has
 * an idempotency key, because a second charge could count a retry twice.
 */
function needsMarkerFirst(decision: Decision, index: number): boolean {
  const { checks, descriptors, requestId, policy } = decision;
  const check = checks[index] as Check;
  if (check.hits === 0 || !hasExplicitCost(decision, index)) return false;
  if (isConcurrencyCheck(check)) return check.hits > 1 && !descriptors.some(isSlotRelease);
  if (requestId === '') return false;
  return policy !== ChargePolicy.ALL || isFreeWhenRejected(check) || needsMarkerForUsage(check);
}
