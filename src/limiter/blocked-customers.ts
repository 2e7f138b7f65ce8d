/**
 * Rejects the requests of customers whom an operator has blocked. Such a request is decided without the store, so it
 * uses no quota, and the customer continues with the earlier count when unblocked.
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
 * Rejects a blocked customer's check without the store, unless the check is exempt from the block. If an override
 * forces the domain `closed`, that override rejects the check instead.
 */
export function applyCustomerBlock(
  check: Check,
  forced: DomainOverride['forced'],
  now: WallMs,
): void {
  // Refunds and slot releases belong to requests from before the block, and a domain that is forced `open` allows all
  // requests.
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
