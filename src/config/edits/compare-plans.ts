/** Compares what each plan allows before and after a change to a descriptor's limits. */

import { formatRuleLimit } from '../../core/rules/format-rule-limit.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { listPlans } from '../../customers/records/customer-change.ts';
import { findPlanRequests } from '../../customers/records/customer-record.ts';

/** Part of the JSON output of `weir diff`. */
export interface PlanChange {
  readonly plan: string;
  /** The limit's name, or '' if it has none. */
  readonly limit: string;
  /** The limit's path in the old version, or in the new one if the limit is new. */
  readonly path: string;
  /** The plan's old limit, such as `600/minute`, or '' if the plan was not defined. */
  readonly before: string;
  /** The plan's new limit, in the same format. */
  readonly allows: string;
  /** How many customers get this limit from their plan. Absent unless a running replica was queried. */
  readonly customers?: number;
}

/** `old` and `next` are one descriptor's limits before and after the change. */
export function comparePlans(old: readonly Rule[], next: readonly Rule[]): PlanChange[] {
  return pairLimits(old, next).flatMap(([before, after]) => {
    const limits = [before, after].filter((rule) => rule !== undefined);
    return listPlans(limits)
      .map((plan) => ({
        plan,
        limit: limits.at(-1)?.name ?? '',
        path: limits[0]?.path ?? '',
        before: formatPlanLimit(plan, before),
        allows: formatPlanLimit(plan, after),
      }))
      .filter((change) => change.before !== change.allows);
  });
}

/** Pairs limits by name, then by window, then by position. */
export function pairLimits(
  old: readonly Rule[],
  next: readonly Rule[],
): [before: Rule | undefined, after: Rule | undefined][] {
  const pairs = new Map<Rule, Rule>();
  const unpaired = new Set(next);
  const criteria = [
    (a: Rule, b: Rule) => a.name !== '' && a.name === b.name,
    (a: Rule, b: Rule) => a.limit.window.id === b.limit.window.id,
    () => true,
  ];
  for (const matches of criteria) {
    for (const before of old.filter((rule) => !pairs.has(rule))) {
      const after = [...unpaired].find((rule) => matches(before, rule));
      if (after === undefined) continue;
      pairs.set(before, after);
      unpaired.delete(after);
    }
  }
  return [
    ...old.map((before): [Rule, Rule | undefined] => [before, pairs.get(before)]),
    ...[...unpaired].map((after): [undefined, Rule] => [undefined, after]),
  ];
}

function formatPlanLimit(plan: string, rule: Rule | undefined): string {
  const requests = rule === undefined ? null : findPlanRequests(plan, rule);
  return rule === undefined || requests === null ? '' : formatRuleLimit(rule, requests);
}

/** Formats as `pro: 600/minute → 6/minute`. */
export function formatPlanChange({ plan, limit, before, allows }: PlanChange): string {
  const name = limit === '' ? plan : `${plan} (${limit})`;
  return `${name}: ${before || 'not defined'} → ${allows || 'not defined'}`;
}
