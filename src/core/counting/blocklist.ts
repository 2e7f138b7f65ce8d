import type { Rule } from '../rules/rule.ts';

/** Whether the rule bans the entries of a `cidr` or `values` list. The levels below the list must match any value. */
export function isBlocklist({ unlimited, limit, plans, position }: Rule): boolean {
  if (unlimited || limit.capacity > 0 || plans !== null) return false;
  let node = position ?? null;
  while (node?.spec.value === '') node = node.parent;
  return node?.spec.values !== undefined;
}
