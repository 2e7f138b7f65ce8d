import type { Rule } from '../rules/rule.ts';

/** Whether the rule bans the entries of a `cidr` or `values` list. A single value below the list is an ordinary ban. */
export function isBlocklist({ unlimited, limit, plans, position }: Rule): boolean {
  if (unlimited || limit.capacity > 0 || plans !== null) return false;
  let node = position ?? null;
  while (node && !node.spec.values && /^$|\*/.test(node.spec.value)) node = node.parent;
  return node?.spec.values !== undefined;
}
