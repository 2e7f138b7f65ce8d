/**
 * Implements `exempt`. A request that matches such a rule keeps only its limits of 0, so that a blocklist and an
 * operator's block take precedence over an allowlist.
 */
import type { DomainRules } from '../core/rules/domain-rules.ts';
import type { Check } from '../core/verdict/check.ts';
import { isExemptingRule } from '../core/verdict/lifting-rules.ts';
import { evaluateQuotaGroups, isInQuotaMode } from '../core/verdict/quota-groups.ts';
import { liftCustomerBlock } from './blocked-customers.ts';
import { hasCounter } from './costs.ts';
import type { Decision } from './decision.ts';

export function isExemption({ rule }: Pick<Check, 'rule'>): boolean {
  return rule !== null && rule.options.isExemption === true;
}

/** Whether the request matches the other form of an exemption, `unlimited` with `replaces`. */
export function isExemptByReplaces({ checks }: Decision, { hasReplaces }: DomainRules): boolean {
  if (!hasReplaces) return false;
  for (const { rule } of checks) if (rule !== null && isExemptingRule(rule)) return true;
  return false;
}

/** Lifts the limits of an exempt request. Call it after `applyReplaces` and `resolveSlotReleases`. */
export function applyExemption(decision: Decision, isGlobalQuotaMode: boolean): void {
  const { checks } = decision;
  // A customer's block does not apply to a refund, so it must not hide that refund's quota.
  for (const check of checks) if (check.isRefund) liftCustomerBlock(check);
  const liftsQuotas = checks.some(isBan) && hasUsableQuota(decision, isGlobalQuotaMode);
  for (const check of checks) {
    // A request that took a slot before it became exempt must still release that slot.
    if (!hasCounter(check) || check.slot !== 0) continue;
    if (!isBan(check) || (liftsQuotas && isInQuotaMode(check.rule, isGlobalQuotaMode)))
      check.lift('exempt');
  }
}

function isBan(check: Check): boolean {
  return hasCounter(check) && check.limit.capacity === 0 && !check.isRefund;
}

/** A quota of 0 bans nothing if the request can use another quota. Lifting only that other one would reject it. */
function hasUsableQuota({ checks, descriptors }: Decision, isGlobalQuotaMode: boolean): boolean {
  const groups = evaluateQuotaGroups(checks, descriptors, isGlobalQuotaMode, isBan);
  return [...groups.values()].includes(false);
}
