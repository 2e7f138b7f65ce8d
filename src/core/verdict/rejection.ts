/** Builds what a rejected client receives: the rule's `on_limit` and `retry-after`. */
import type { Rule } from '../rules/rule.ts';
import type { WallMs } from '../time.ts';
import type { Check } from './check.ts';
import { isInQuotaMode } from './quota-groups.ts';
import {
  buildBlockRejection,
  disclosesBlock,
  RETRY_AFTER,
  renderRejection,
} from './rejection-text.ts';
import { Code, type Rejection } from './response.ts';
import { computeRetryDelayMs, type EvaluatedRequest, findDecidingLimits } from './retry-delay.ts';

export interface RejectionOptions {
  readonly isGlobalQuotaMode: boolean;
  readonly addsRetryAfter: boolean;
  readonly wallNow: () => WallMs;
}

const BLOCKED_HEADER = { key: 'x-ratelimit-blocked', value: 'true' };

/** Builds the headers and body of a rejection. Returns null if there are none. */
export function buildRejection(
  evaluated: EvaluatedRequest,
  options: RejectionOptions,
): Rejection | null {
  const isBlocked = evaluated.checks.some(disclosesBlock);
  const rejection = buildLimitRejection(evaluated, options, isBlocked);
  if (!isBlocked) return rejection;
  return { headers: [...(rejection?.headers ?? []), BLOCKED_HEADER], body: rejection?.body ?? '' };
}

function buildLimitRejection(
  evaluated: EvaluatedRequest,
  options: RejectionOptions,
  isBlocked: boolean,
): Rejection | null {
  const { isGlobalQuotaMode, addsRetryAfter, wallNow } = options;
  const rule = selectOnLimitRule(evaluated.checks, isGlobalQuotaMode);
  let rejection: Rejection | null = rule?.onLimit ?? null;
  if (isBlocked && rule?.onLimit) rejection = buildBlockRejection(rule.onLimit);
  else if (rule !== null && (rule.onLimit?.hasPlaceholders || rule.onLimit?.isProblem)) {
    const seconds = computeRetrySeconds(evaluated, isGlobalQuotaMode);
    const checks = [...findDecidingLimits(evaluated, isGlobalQuotaMode).keys()];
    rejection = renderRejection(rule, { checks, seconds, now: wallNow() });
  }
  if (!addsRetryAfter || rejection?.isFinal) return rejection;
  const { headers = [], body = '' } = rejection ?? {};
  // A `retry-after` header in `on_limit` takes precedence.
  if (headers.some(({ key }) => key === RETRY_AFTER)) return rejection;
  const seconds = computeRetrySeconds(evaluated, isGlobalQuotaMode);
  return { headers: [...headers, { key: RETRY_AFTER, value: String(seconds) }], body };
}

/**
 * Selects the last exceeded rule that has `on_limit`. A rule with `quota_mode` is selected only if all exceeded rules
 * have `quota_mode`.
 */
function selectOnLimitRule(checks: readonly Check[], isGlobalQuotaMode: boolean): Rule | null {
  let ordinaryRule: Rule | null = null;
  let quotaModeRule: Rule | null = null;
  let isOnlyQuotaModeExceeded = true;
  for (const { code, rule } of checks) {
    if (code !== Code.OVER_LIMIT || rule === null) continue;
    const hasOnLimit = rule.onLimit !== null;
    if (isInQuotaMode(rule, isGlobalQuotaMode)) quotaModeRule = hasOnLimit ? rule : quotaModeRule;
    else {
      isOnlyQuotaModeExceeded = false;
      ordinaryRule = hasOnLimit ? rule : ordinaryRule;
    }
  }
  return isOnlyQuotaModeExceeded ? quotaModeRule : ordinaryRule;
}

function computeRetrySeconds(evaluated: EvaluatedRequest, isGlobalQuotaMode: boolean): number {
  return Math.max(1, Math.ceil(computeRetryDelayMs(evaluated, isGlobalQuotaMode) / 1000));
}
