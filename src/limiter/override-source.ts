/** The interface through which the limiter sees overrides and customer limits. `src/customers/overrides` implements it. */

import type { StartDayLookup } from '../core/rules/custom-starts.ts';
import type { DomainRules } from '../core/rules/domain-rules.ts';
import type { Entry } from '../core/rules/request.ts';
import type { Check } from '../core/verdict/check.ts';
import type { ForcedOutcome } from '../core/verdict/failure-mode.ts';

export interface OverrideSource {
  /** Called once per request. Returns null if the domain has neither overrides nor customer limits. */
  find(domain: string): DomainOverride | null;
}

/**
 * What operators have changed in one domain. In every method, `check` is the result of matching `entries` against
 * `rules`.
 */
export interface DomainOverride {
  /**
   * The mode that an override forces on the whole domain, or null: `open` allows all requests, `closed` rejects them,
   * and `local` counts them in this process.
   */
  readonly forced: ForcedOutcome | 'local' | null;
  /** The customer limits, which may specify the day on which a customer's month starts. */
  readonly customerLimits: StartDayLookup | null;
  /** Applies the customer limit, and then the override, to the rule and limit of `check`. */
  applyLimits(check: Check, rules: DomainRules, entries: readonly Entry[]): void;
  /** Whether a customer limit, a block or a `--limit` override applies. Call it before `applyLimits`. */
  hasAbsoluteLimit(
    check: Check,
    rules: DomainRules,
    entries: readonly Entry[],
    ignoresBlock: boolean,
  ): boolean;
  /**
   * `check` has a request-supplied limit, and `counterpart` has the corresponding limit from the limits file. If
   * `counterpart` has a `--scale` override, or the same window and a top-up, this applies them to `check`.
   */
  adjustSuppliedLimit(
    check: Check,
    counterpart: Check,
    rules: DomainRules,
    entries: readonly Entry[],
  ): void;
  /** Decides the check without the store if the domain is forced open or closed. Returns whether it did. */
  applyForcedMode(check: Check): boolean;
}
