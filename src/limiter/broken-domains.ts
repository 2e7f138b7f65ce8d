/**
 * Handles requests for broken domains. A domain is broken if its limits files are invalid and no earlier load gave it
 * rules. Requests for an unknown domain are allowed, but LIMITS_FAILURE_MODE decides those for a broken one.
 */
import type { Descriptor } from '../core/rules/request.ts';
import { ANY_DOMAIN, type RuleSet } from '../core/rules/rule-set.ts';
import { Check } from '../core/verdict/check.ts';
import { Code } from '../core/verdict/response.ts';

/** LIMITS_FAILURE_MODE. With `error`, the call fails and Envoy's `failure_mode_deny` decides. */
export const LIMITS_FAILURE_MODES = ['error', 'open', 'closed'] as const;
export type LimitsFailureMode = (typeof LIMITS_FAILURE_MODES)[number];

export class BrokenDomains {
  readonly mode: LimitsFailureMode;
  /** Requests for broken domains. */
  requests = 0;
  /** Descriptors that were decided by `open` or `closed`. */
  decidedDescriptors = 0;

  constructor(mode: LimitsFailureMode) {
    this.mode = mode;
  }

  /**
   * Whether a domain without rules is broken rather than unknown. Before the first successful load, every domain is
   * broken.
   */
  has(domain: string, set: RuleSet | null): boolean {
    if (set === null) return true;
    const { brokenDomains: broken } = set;
    return broken.size > 0 && (broken.has(domain) || broken.has(ANY_DOMAIN));
  }

  /** Returns one check per descriptor, or null if the call must fail. Refunds are always OK. */
  decide(descriptors: readonly Descriptor[]): readonly Check[] | null {
    this.requests += 1;
    if (this.mode === 'error') return null;
    this.decidedDescriptors += descriptors.length;
    return descriptors.map(({ isNegativeHits }) => {
      const check = new Check();
      check.degraded = 'limits';
      if (this.mode === 'closed' && !isNegativeHits) check.code = Code.OVER_LIMIT;
      return check;
    });
  }
}
