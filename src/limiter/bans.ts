/**
 * A ban is a limit of 0, or an operator's block. It rejects every request, whatever the store does, and usually without a
 * store call.
 */
import { isConcurrencyWindow } from '../core/rules/window.ts';
import type { DurationMs, WallMs } from '../core/time.ts';
import type { Check } from '../core/verdict/check.ts';
import { isCustomerBlocked, liftCustomerBlock } from './blocked-customers.ts';
import { isUpfrontPayment } from './costs.ts';
import type { Decision } from './decision.ts';

/** The reset time that every concurrency limit reports. */
const CONCURRENCY_RESET_MS: DurationMs = 1000;

/**
 * Call this for a check whose limit is 0. A ban does not apply to refunds and slot releases, which belong to earlier
 * requests. A domain that is forced `open` or `closed` is decided by the override instead.
 */
export function applyBan(check: Check, decision: Decision, now: WallMs): void {
  const forced = decision.override?.forced;
  if (isCustomerBlocked(check)) {
    decision.isClientBlocked = true;
    if (check.isRefund || forced === 'open') liftCustomerBlock(check);
  }
  if (check.isRefund || forced === 'open' || forced === 'closed') return;
  const { window } = check.limit;
  check.isBanned = true;
  decision.wasAllOrNothing ||= decision.isAllOrNothing;
  check.resetMs = isConcurrencyWindow(window)
    ? CONCURRENCY_RESET_MS
    : window.computeRemainingMs(now);
  if (isStillCounted(check)) return;
  check.isKnownOver = true;
  check.isPayment = false;
}

/** Finished work is counted. So is a limit with `keep_periods`, because its count decides which period gets a refund. */
function isStillCounted(check: Check): boolean {
  if (check.hits === 0 || isCustomerBlocked(check)) return false;
  const isFinishedWork = check.isPayment && !isUpfrontPayment(check);
  return isFinishedWork || check.rule?.options.keptPeriods !== undefined;
}

/** Whether a ban prevents the request's other charges. A reported cost prevents nothing, because the work is done. */
export function isBindingBan({ isBanned, isBinding, isPayment, cost }: Check): boolean {
  return isBanned && isBinding && !(isPayment && cost === 'reported');
}
