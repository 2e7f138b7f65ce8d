/** Selects the decisions for `weir tail --unmatched`: those that may show a mistyped key or value. */

import type { Entry } from '../../core/rules/request.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { Check } from '../../core/verdict/check.ts';
import type { Decision } from '../../limiter/decision.ts';

/** A node can have 100,000 children, so they are searched only once. */
const listKeysByNode = new WeakMap<RuleNode, ReadonlySet<string>>();

/**
 * Most clients are on no allowlist or blocklist. A descriptor that only misses such a list therefore counts only if
 * nothing else in the request matches either.
 */
export function hasUnmatchedDescriptor(
  { request, statuses }: Decision,
  set: RuleSet | null,
): boolean {
  if (!statuses.some(isUnmatched)) return false;
  const root = set?.domains.get(request.domain)?.root;
  if (root === undefined || statuses.every(isUnmatched)) return true;
  return request.descriptors.some(
    ({ entries }, index) => isUnmatched(statuses[index] as Check) && !missesList(root, entries),
  );
}

function isUnmatched({ rule, liftedBy }: Check): boolean {
  return rule === null && liftedBy === null;
}

function missesList(root: RuleNode, entries: readonly Entry[]): boolean {
  let node = root;
  for (const entry of entries) {
    const next = node.step(entry);
    if (next === null) return findListKeys(node).has(entry.key);
    node = next;
  }
  return false;
}

/** Returns the keys under which the node has only exemptions and bans. */
function findListKeys(node: RuleNode): ReadonlySet<string> {
  const known = listKeysByNode.get(node);
  if (known !== undefined) return known;
  const [keys, limitedKeys] = [new Set<string>(), new Set<string>()];
  for (const child of node.children()) (isList(child) ? keys : limitedKeys).add(child.spec.key);
  for (const key of limitedKeys) keys.delete(key);
  listKeysByNode.set(node, keys);
  return keys;
}

function isList(node: RuleNode): boolean {
  const { rule } = node;
  const isCounted = rule !== null && !rule.unlimited && rule.limit.capacity > 0;
  return !isCounted && [...node.children()].every(isList);
}
