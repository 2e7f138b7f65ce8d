import { applyLimitChange, isBlock, type LimitChange } from '../../core/rules/overridden-limits.ts';
import type { Rule } from '../../core/rules/rule.ts';

/** Applies one override to a rule's limit. The counters keep their counts. */
export class LimitAdjuster {
  /** True for a `--limit` override of a whole rule, which leaves descriptors with a customer limit unchanged. */
  readonly skipsCustomerLimits: boolean;
  readonly change: LimitChange;
  readonly #nearLimitRatio: number;
  /** By compiled rule. Weak, so that a reload frees the old rules. */
  readonly #adjustedRules = new WeakMap<Rule, Rule>();

  constructor(change: LimitChange, nearLimitRatio: number) {
    this.change = change;
    this.skipsCustomerLimits = change.kind === 'limit' && change.descriptor === undefined;
    this.#nearLimitRatio = nearLimitRatio;
  }

  /** A descriptor's block leaves a limit in shadow mode unenforced, and only sets it to 0. */
  blocks(rule: Rule): boolean {
    return isBlock(this.change) && !rule.shadowMode;
  }

  apply(rule: Rule): Rule {
    const existing = this.#adjustedRules.get(rule);
    if (existing !== undefined) return existing;
    const adjustedRule = applyLimitChange(rule, this.change, this.#nearLimitRatio);
    this.#adjustedRules.set(rule, adjustedRule);
    return adjustedRule;
  }
}
