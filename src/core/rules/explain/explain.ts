/**
 * Explains how a descriptor was matched, level by level. It calls `RuleNode.step`, as the request path does, so the
 * explanation cannot differ from the real match.
 */

import { findCompanionRules } from '../../verdict/lifting-rules.ts';
import { extractCostEntry } from '../cost-entry.ts';
import type { DomainRules } from '../domain-rules.ts';
import { NodeKind } from '../node-kind.ts';
import { type Descriptor, type Entry, getPrintableValue } from '../request.ts';
import type { Rule } from '../rule.ts';
import { buildCompositeKey, type RuleNode } from '../rule-node.ts';
import { type CostTreatment, explainCosts } from './explain-costs.ts';

export interface ExplainedLevel {
  /** The request's entry, as `key=value`. */
  readonly entry: string;
  /** The candidates in the order they were compared. The last one matched, unless `matched` is null. */
  readonly tried: readonly string[];
  /** The matching node as `key` or `key_value`, or null if none matched. */
  readonly matched: string | null;
}

export interface ExplainedLimit {
  readonly rule: Rule;
  /** '' if nothing is counted. */
  readonly counterKey: string;
}

export interface Explanation {
  readonly levels: readonly ExplainedLevel[];
  /** Empty if no rule matches. */
  readonly limits: readonly ExplainedLimit[];
  /** The rules that the same client's other descriptors would match. They may lift `limits`. */
  readonly companions: readonly Rule[];
  /** Why no rule matches, or '' if one does. */
  readonly reason: string;
  /** Null if nothing is counted. All limits of a descriptor treat costs alike. */
  readonly costs: CostTreatment | null;
}

export function explainMatch(domain: DomainRules, requested: Descriptor): Explanation {
  const descriptor = domain.extractStartDays(extractCostEntry(requested), null);
  const levels: ExplainedLevel[] = [];
  let node: RuleNode | null = domain.root;
  if (descriptor.limit === null) {
    for (const entry of descriptor.entries) {
      if (node === null) break;
      const next: RuleNode | null = node.step(entry);
      levels.push(explainLevel(node, next, entry));
      node = next;
    }
  }
  const limits = domain
    .matchEach(descriptor)
    .flatMap(({ rule, key: counterKey }) => (rule === null ? [] : [{ rule, counterKey }]));
  const reason =
    limits.length === 0 ? explainNoMatch(node, levels) + suggestEqualsSign(descriptor) : '';
  const companions = findCompanionRules(domain, descriptor.entries);
  return { levels, limits, companions, reason, costs: explainCosts(descriptor, limits[0]?.rule) };
}

function explainLevel(node: RuleNode, next: RuleNode | null, entry: Entry): ExplainedLevel {
  const matched = next === null ? null : buildCompositeKey(next.spec);
  const isListed = next?.spec.values?.includes(entry.value) === true;
  // The most specific network is found by lookup, so the other networks are not compared.
  const networks = next?.spec.kind === NodeKind.CIDR ? [next] : [...node.listNetworks(entry.key)];
  const wildcards = node.listWildcards(entry.key);
  const candidates = [
    isListed ? (matched as string) : `${entry.key}_${getPrintableValue(entry)}`,
    // A node with a `values` list appears once for each of its wildcards, so remove the duplicates.
    ...new Set([...networks, ...wildcards].map(({ spec }) => buildCompositeKey(spec))),
    entry.key,
  ];
  const last = matched === null ? -1 : candidates.indexOf(matched);
  const tried = last < 0 ? candidates : candidates.slice(0, last + 1);
  return { entry: `${entry.key}=${getPrintableValue(entry)}`, tried, matched };
}

/** Detects `user:ann` typed for `user=ann`. Weir parses it as a key without a value. */
function suggestEqualsSign({ entries }: Descriptor): string {
  const mistyped = entries.find(({ key, value }) => value === '' && /[^:]:[^:]/.test(key));
  return mistyped === undefined ? '' : `; did you mean '${mistyped.key.replace(':', '=')}'?`;
}

function explainNoMatch(node: RuleNode | null, levels: readonly ExplainedLevel[]): string {
  if (levels.length === 0) return 'the descriptor has no entries';
  if (node === null) {
    const last = levels[levels.length - 1] as ExplainedLevel;
    return `no descriptor in the limits file matches ${last.entry} at this level`;
  }
  return 'the matching descriptor has no rate_limit';
}
