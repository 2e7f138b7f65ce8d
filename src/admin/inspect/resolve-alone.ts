/** Tells whether an override or a record reaches a client, by asking the request path's own code. */

import type { DomainRules } from '../../core/rules/domain-rules.ts';
import type { TargetedLimit } from '../../core/rules/overridden-limits.ts';
import type { Entries } from '../../core/rules/request.ts';
import {
  activateOverrides,
  type OverrideState,
  type ResolvedLimit,
} from '../../customers/overrides/active-overrides.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';

export interface ClientLimit extends TargetedLimit {
  readonly entries: Entries;
}

/** Returns what each limit resolves to if nothing but `part` is active. */
export function resolveAlone(
  source: Pick<RuleSource, 'current'>,
  rules: DomainRules,
  part: Partial<OverrideState>,
  limits: readonly ClientLimit[],
): ResolvedLimit[] {
  const active = activateOverrides(source, rules.domain, part);
  return limits.map((limit) => active.resolveLimit(rules, limit, limit.entries));
}
