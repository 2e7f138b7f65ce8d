/**
 * Formats the active rules like `/rlconfig` in envoyproxy/ratelimit. Control characters are escaped, so each rule is
 * one line.
 */
import { listPathNodes } from '../../core/rules/node-compiler.ts';
import { NodeKind } from '../../core/rules/node-kind.ts';
import { buildCompositeKey, type RuleNode } from '../../core/rules/rule-node.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import { UNIT_NAMES } from '../../core/rules/unit.ts';
import { escapeInvisible } from '../../core/visible-text.ts';

/** Yields line by line, so that the caller can pause while it writes 100,000 rules. */
export function* formatRuleLines(set: RuleSet | null): Generator<string> {
  if (set === null) return;
  for (const domain of set.domains.keys()) yield* formatDomainLines(set, domain);
}

export function* formatDomainLines({ domains }: RuleSet, domain: string): Generator<string> {
  const rules = domains.get(domain);
  if (rules === undefined) return;
  yield* formatSubtree(rules.root, domain, rules.isAllOrNothing ? ALL_OR_NOTHING_SUFFIX : '');
}

/** Weir-only attributes go at the end of a line, after those that envoyproxy/ratelimit prints. */
const ALL_OR_NOTHING_SUFFIX = ', charge: all_or_nothing';

function* formatSubtree(node: RuleNode, domain: string, suffix: string): Generator<string> {
  const { kind, values } = node.spec;
  if (values !== undefined) {
    const name = kind === NodeKind.CIDR ? 'cidr' : 'values';
    yield escapeInvisible(`${domain}.${formatNodePath(node)}: ${name}=${values.join()}`);
  }
  for (const { rule } of [node, ...node.additionalNodes]) {
    if (rule === null) break;
    const { path, limit, requestsPerUnit, shadowMode, quotaMode, displayLines } = rule;
    const attributes = displayLines.map((text) => `, ${escapeInvisible(text)}`).join('');
    yield `${escapeInvisible(`${domain}.${path}`)}: unit=${UNIT_NAMES[limit.window.unit]} requests_per_unit=${requestsPerUnit}, ` +
      `shadow_mode: ${shadowMode}, quota_mode: ${quotaMode}${attributes}${suffix}`;
  }
  for (const child of node.children()) yield* formatSubtree(child, domain, suffix);
}

function formatNodePath(node: RuleNode): string {
  return listPathNodes(node)
    .map(({ spec }) => buildCompositeKey(spec))
    .join('.');
}
