/**
 * Before 1.9, Envoy Gateway sends the descriptor of a rule with `shared: true` to every domain of the listener. The
 * policy's own domain counts that descriptor, so the copies match nothing although the request is limited.
 */
import type { Descriptor } from '../core/rules/request.ts';
import type { RuleSet } from '../core/rules/rule-set.ts';

/** Whether the first key is `OWNER/rule/N`, and OWNER is another loaded domain that has that rule. */
export function isSharedRuleCopy(
  domain: string,
  { entries }: Descriptor,
  set: RuleSet | null,
): boolean {
  const first = entries[0];
  if (first === undefined) return false;
  const end = first.key.lastIndexOf('/rule/');
  if (end < 0) return false;
  const owner = set?.domains.get(first.key.slice(0, end));
  return owner !== undefined && owner.domain !== domain && owner.root.step(first) !== null;
}
