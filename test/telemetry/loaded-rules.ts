/** Compiles rules and applies them to a Telemetry, as a load of the limits files does. */
import type { RuleSet } from '../../src/core/rules/rule-set.ts';
import type { Telemetry } from '../../src/telemetry/telemetry.ts';
import { compileDomain } from '../support/rules.ts';

/** Gives every domain the same `limits`. Resolves when the stats of removed rules have been released. */
export async function loadRules(
  telemetry: Telemetry,
  domains: readonly string[],
  limits: Readonly<Record<string, string>>,
): Promise<RuleSet> {
  const rules = Object.entries(limits).map(([key, limit]) => ({ key, limit }));
  const bind = {
    bindStats: telemetry.getRuleStats.bind(telemetry),
    bindTally: telemetry.getRuleTally.bind(telemetry),
  };
  const compiled = domains.map((domain) => [domain, compileDomain(domain, rules, bind)] as const);
  const set = { version: 1, domains: new Map(compiled), brokenDomains: new Set<string>() };
  await telemetry.rulesLoaded(set);
  return set;
}
