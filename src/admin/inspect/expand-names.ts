/** Restores the names that short-names.ts has shortened, so that printed names can be pasted into a command. */
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { listLimitNames } from '../../core/rules/overridden-limits.ts';
import type { Entry } from '../../core/rules/request.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import { shortenNames } from '../../core/short-names.ts';

/** An entry that matches a rule as it is stays unchanged. */
export function expandEntries(
  rules: DomainRules | undefined,
  entries: readonly Entry[],
): readonly Entry[] {
  let node: RuleNode | null = rules?.root ?? null;
  return entries.map((entry) => {
    const repeated = { key: entry.key, value: entry.key };
    const isShort = entry.value === '' && !node?.step(entry) && Boolean(node?.step(repeated));
    node = node?.step(isShort ? repeated : entry) ?? null;
    return isShort ? repeated : entry;
  });
}

/** Returns the full name of the limit that `name` is short for, or else `name`. */
export function expandRulePath(rules: DomainRules | undefined, name: string): string {
  if (rules === undefined || !name.includes('/')) return name;
  const names = rules.rules.flatMap(listLimitNames);
  return names.includes(name) ? name : (names.find((full) => shortenNames(full) === name) ?? name);
}
