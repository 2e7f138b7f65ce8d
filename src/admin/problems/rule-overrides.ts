/** Describes the overrides that change a limit for all clients, so that a green status never hides one. */

import type { ServiceProblem } from '../../core/problem-kinds.ts';
import { formatRoughDuration } from '../../core/rough-duration.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { formatRuleLimit } from '../../core/rules/format-rule-limit.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import {
  applyLimitChange,
  findTargetedLimits,
  type LimitChange,
} from '../../core/rules/overridden-limits.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { WallMs } from '../../core/time.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import { activateOverrides } from '../../customers/overrides/active-overrides.ts';
import {
  affectsDomain,
  appliesToDomain,
  type Override,
  type OverrideSet,
} from '../../customers/overrides/override-set.ts';
import { pace } from '../../runtime/pacer.ts';

export const OVERRIDES_SHOWN_MAX = 10;

export interface RuleOverride extends Override {
  readonly what: LimitChange;
}

export function isRuleOverride(override: Override): override is RuleOverride {
  return override.what.kind !== 'force' && override.what.descriptor === undefined;
}

export async function listRuleOverrides(
  { overrides }: OverrideSet,
  set: RuleSet | null,
  now: WallMs,
  canSeeDomain: (domain: string) => boolean,
): Promise<ServiceProblem[]> {
  const domains = [...(set?.domains.values() ?? [])].filter(({ domain }) => canSeeDomain(domain));
  // A restricted token must not learn the limits of other domains from an override of every domain.
  const concerns = domains.length === set?.domains.size ? appliesToDomain : affectsDomain;
  const visible = overrides
    .filter(isRuleOverride)
    .filter((override) => domains.some(({ domain }) => concerns(override, domain, set)));
  const active = activateOverrides({ current: set }, '', { overrides: visible });
  const texts: string[] = [];
  for (const override of visible.slice(0, OVERRIDES_SHOWN_MAX)) {
    const { untilMs, reason, by } = override;
    const affects = ({ domain }: DomainRules): boolean => affectsDomain(override, domain, set);
    const holds = (rule: Rule, domain: string): boolean =>
      active.findRuleChange(domain, rule) === override.what;
    const isInForce = (rules: DomainRules): boolean =>
      affects(rules) &&
      findTargetedLimits(rules, override.what).some(({ rule }) => holds(rule, rules.domain));
    const rules = domains.find(isInForce) ?? domains.find(affects);
    const remaining = formatRoughDuration(Math.ceil((untilMs - now) / 1000));
    texts.push(
      `${describeRuleOverride(override, rules, holds)}, and ends in ${remaining}: ${reason} (${by})`,
    );
    await pace();
  }
  const others = visible.length - texts.length;
  if (others > 0) texts.push(`further overrides (${others}) change limits: see weir override list`);
  return texts.map((text) => ({ kind: 'limit_override', text: escapeInvisible(text) }));
}

/** For an override of every domain, `rules` are those of one domain that it affects. */
export function describeRuleOverride(
  { domain, what: change }: RuleOverride,
  rules: DomainRules | undefined,
  holds = (_rule: Rule, _domain: string): boolean => true,
): string {
  const place = rules?.domain === domain ? domain : 'every domain';
  const limits = rules === undefined ? [] : findTargetedLimits(rules, change);
  const finite = limits.filter(({ rule }) => !rule.unlimited);
  const [first, ...others] = finite.filter(({ rule }) => holds(rule, rules?.domain ?? domain));
  if (first === undefined)
    return `an override of '${change.rule}' in ${place} ${finite.length > 0 ? 'is outranked by another override' : 'matches no limit'}`;
  const { rule } = first;
  const applied = formatRuleLimit(applyLimitChange(rule, change, 0));
  const configured = formatRuleLimit(rule);
  const value =
    applied === configured ? `its configured ${applied}` : `${applied} instead of ${configured}`;
  const more = others.length > 0 ? ` (and changes ${others.length} more)` : '';
  return `an override holds the limit '${formatLimitName(rule)}' in ${place} at ${value}${more}`;
}
