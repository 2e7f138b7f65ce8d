/** Tells a client's own value from one that the limits file spells out for everyone, such as `export` in `route=export`. */

import { isAddressKey } from '../../core/envoy-addresses.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { NodeKind } from '../../core/rules/node-kind.ts';
import type { Entries, Entry } from '../../core/rules/request.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';

/** Returns the address, or else the customer, or else the only value that the file leaves open. Otherwise returns ''. */
export function findClientValue({ root, customerKey }: DomainRules, entries: Entries): string {
  let node: RuleNode | null = root;
  const open = entries.filter(({ key, value }) => {
    node = node?.step({ key, value }) ?? null;
    return node === null || !isFixedValue(node, value);
  });
  const client: Entry | undefined =
    open.findLast(({ key }) => isAddressKey(key)) ??
    entries.find(({ key }) => key === customerKey) ??
    (open.length === 1 ? open[0] : undefined);
  return client?.value ?? '';
}

/** Returns a key under which a limit has `value` as a fixed value, or null. A list may name clients, so it does not count. */
export function findFixedKey({ rules, customerKey }: DomainRules, value: string): string | null {
  for (const { position, unlimited } of rules) {
    if (unlimited) continue;
    for (let node = position as RuleNode | undefined; node?.parent; node = node.parent) {
      const { key, kind } = node.spec;
      if (kind !== NodeKind.LITERAL || !isFixedValue(node, value)) continue;
      if (key !== customerKey && !isAddressKey(key)) return key;
    }
  }
  return null;
}

/** A value that has a rule for any value beside it, as `tenant=acme` beside `tenant`, is one client among others. */
function isFixedValue({ spec, parent }: RuleNode, value: string): boolean {
  return (spec.values?.includes(value) ?? spec.value === value) && !parent?.hasDefault(spec.key);
}
