/**
 * Builds the `ratelimit-policy` and `ratelimit` headers (draft-ietf-httpapi-ratelimit-headers-10), which list every
 * limit that applies to the client.
 */
import type { Rule } from '../rules/rule.ts';
import { isConcurrencyWindow } from '../rules/window.ts';
import type { DurationMs, WallMs } from '../time.ts';
import type { Check } from './check.ts';
import { formatPolicyName } from './rejection-text.ts';
import type { Header } from './response.ts';
import { computeNextQuotaMs, type EvaluatedRequest, findDecidingLimits } from './retry-delay.ts';

/** A larger number makes the whole header invalid (RFC 9651, section 3.3.1). */
const HEADER_INTEGER_MAX = 999_999_999_999_999;

interface Policy {
  readonly check: Check;
  /** The time until more quota is available, sent as the `t` parameter. */
  readonly waitMs: DurationMs;
}

/** Returns an empty array if no matched limit may be shown to clients. */
export function buildPolicyHeaders(
  evaluated: EvaluatedRequest,
  isGlobalQuotaMode: boolean,
  now: WallMs,
): Header[] {
  const byName = new Map<string, Policy>();
  for (const [check, delayMs] of findDecidingLimits(evaluated, isGlobalQuotaMode)) {
    const { rule, remaining } = check;
    if (rule === null || !isDisclosed(rule)) continue;
    const policy = {
      check,
      waitMs: remaining === 0 && delayMs > 0 ? delayMs : computeNextQuotaMs(check),
    };
    const name = formatPolicyName(rule);
    const existing = byName.get(name);
    if (existing === undefined || isTighter(policy, existing)) byName.set(name, policy);
  }
  if (byName.size === 0) return [];
  const named = [...byName].map(([name, policy]) => [quote(name), policy] as const);
  const policies = named.map(([name, { check }]) => `${name};${formatPolicy(check, now)}`);
  const states = named.map(([name, policy]) => `${name};${formatRemainingQuota(policy)}`);
  return [
    { key: 'ratelimit-policy', value: policies.join(', ') },
    { key: 'ratelimit', value: states.join(', ') },
  ];
}

function isDisclosed({ unlimited, shadowMode, options, requestsPerUnit }: Rule): boolean {
  return !unlimited && !shadowMode && !options.isHidden && requestsPerUnit > 0;
}

/** Limits with the same name are one policy, and the tightest one is reported. */
function isTighter({ check, waitMs }: Policy, other: Policy): boolean {
  if (check.remaining !== other.check.remaining) return check.remaining < other.check.remaining;
  return waitMs > other.waitMs;
}

function formatPolicy({ rule, limit: { window } }: Check, now: WallMs): string {
  const quota = Math.min((rule as Rule).requestsPerUnit, HEADER_INTEGER_MAX);
  if (isConcurrencyWindow(window)) return `q=${quota};qu="concurrent-requests"`;
  // Calendar windows vary in length.
  const lengthMs = window.isMetered ? window.lengthMs : window.findEnd(now) - window.findStart(now);
  return `q=${quota};w=${lengthMs / 1000}`;
}

/** Concurrency limits have no reset time (`t`), because a slot can be released at any moment. */
function formatRemainingQuota({ check: { remaining, limit }, waitMs }: Policy): string {
  const left = Math.min(remaining, HEADER_INTEGER_MAX);
  return isConcurrencyWindow(limit.window)
    ? `r=${left}`
    : `r=${left};t=${Math.ceil(waitMs / 1000)}`;
}

/** Formats an ASCII name as an RFC 9651 string. */
function quote(name: string): string {
  return `"${name.replaceAll(/["\\]/g, '\\$&')}"`;
}
