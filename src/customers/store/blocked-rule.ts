/** The rules that apply to blocked customers. */

import { applyLimitChange } from '../../core/rules/overridden-limits.ts';
import type { Rule } from '../../core/rules/rule.ts';

/** Weak, so that a reload frees the old rules. */
const BLOCKED_RULES = new WeakMap<Rule, Rule>();
const DESCRIPTOR_BLOCKED_RULES = new WeakMap<Rule, Rule>();

/** Returns a copy of the rule with a limit of 0, and without shadow mode, `quota_mode` or `charge: all`. */
export function toBlockedRule(rule: Rule): Rule {
  const cached = BLOCKED_RULES.get(rule);
  if (cached !== undefined) return cached;
  const blocked = Object.freeze({
    ...applyLimitChange(rule, { kind: 'limit', rule: rule.path, requests: 0 }, 0),
    shadowMode: false,
    quotaMode: false,
    countsRejected: false,
    whenUnblocked: rule,
  });
  BLOCKED_RULES.set(rule, blocked);
  return blocked;
}

/** Like `toBlockedRule`, for an override of one descriptor or value. `isKeyOverride` tells it from a record's block. */
export function toDescriptorBlockedRule(rule: Rule): Rule {
  const cached = DESCRIPTOR_BLOCKED_RULES.get(rule);
  if (cached !== undefined) return cached;
  const blocked = Object.freeze({ ...toBlockedRule(rule), isKeyOverride: true });
  DESCRIPTOR_BLOCKED_RULES.set(rule, blocked);
  return blocked;
}
