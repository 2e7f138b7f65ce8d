/** Determines when shadow mode or quota mode allows a request that exceeds a limit. */
import type { Descriptor } from '../rules/request.ts';
import type { Check } from './check.ts';
import { computeOverallCode, exceedsLimit } from './evaluate.ts';
import { evaluateQuotaGroups, isInQuotaMode } from './quota-groups.ts';
import { Code } from './response.ts';

export interface GlobalModes {
  /** SHADOW_MODE */
  readonly isGlobalShadowMode: boolean;
  /** QUOTA_MODE */
  readonly isGlobalQuotaMode: boolean;
}

/**
 * Whether the request is allowed although `check` is over its limit. Shadow mode always allows it. Quota mode allows it
 * while another backend has remaining quota. `checks` are all of the request's checks, with their readings.
 */
export function isAllowedOverLimit(
  check: Check,
  checks: readonly Check[],
  descriptors: readonly Descriptor[],
  { isGlobalShadowMode, isGlobalQuotaMode }: GlobalModes,
): boolean {
  if (isGlobalShadowMode || check.rule?.shadowMode === true) return true;
  if (!isInQuotaMode(check.rule, isGlobalQuotaMode)) return false;
  const groups = evaluateQuotaGroups(checks, descriptors, isGlobalQuotaMode, exceedsEnforcedLimit);
  return [...groups.values()].includes(false);
}

/** Whether an allowed request would be rejected without shadow mode. All `checks` must already be evaluated. */
export function isAllowedOnlyByShadow(
  checks: readonly Check[],
  descriptors: readonly Descriptor[],
  isGlobalQuotaMode: boolean,
): boolean {
  const asEnforced = checks.map((check) => ({
    rule: check.rule,
    code: check.isShadowOver ? Code.OVER_LIMIT : check.code,
  }));
  return computeOverallCode(asEnforced, descriptors, isGlobalQuotaMode) === Code.OVER_LIMIT;
}

function exceedsEnforcedLimit(check: Check): boolean {
  const { rule } = check;
  return rule !== null && !rule.shadowMode && exceedsLimit(check);
}
