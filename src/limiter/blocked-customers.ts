/**
 * Rejects the requests of customers whom an operator has blocked. Such a request never reaches the store, so it uses no
 * quota. Unblocking leaves the customer's counters as they were.
 */
import { isConcurrencyWindow } from '../core/rules/window.ts';
import type { DurationMs, WallMs } from '../core/time.ts';
import type { Check } from '../core/verdict/check.ts';
import type { DomainOverride } from './override-source.ts';

/** The reset time that every concurrency limit reports. */
const CONCURRENCY_RESET_MS: DurationMs = 1000;

export function isCustomerBlocked({ rule }: Pick<Check, 'rule'>): boolean {
  return rule?.whenUnblocked !== undefined;
}

export function isBlockedCharge(check: Check): boolean {
  return !check.isRefund && isCustomerBlocked(check);
}

/** Gives the check the limit that applies without the block. Does nothing if the customer is not blocked. */
export function liftCustomerBlock(check: Check): void {
  const rule = check.rule?.whenUnblocked;
  if (rule === undefined) return;
  check.rule = rule;
  check.limit = rule.limit;
}

/**
 * Rejects a blocked customer's check without a store call. `forced` is the mode that an override forces on the domain.
 * With `closed`, the override rejects the check instead.
 */
export function applyCustomerBlock(
  check: Check,
  forced: DomainOverride['forced'],
  now: WallMs,
): void {
  // The block does not apply to refunds and slot releases, which belong to earlier requests. It also does not apply in
  // a domain that is forced `open`.
  if (check.isRefund || forced === 'open') liftCustomerBlock(check);
  else if (forced !== 'closed') {
    const { window } = check.limit;
    check.isKnownOver = true;
    check.isPayment = false;
    check.resetMs = isConcurrencyWindow(window)
      ? CONCURRENCY_RESET_MS
      : window.computeRemainingMs(now);
  }
}
