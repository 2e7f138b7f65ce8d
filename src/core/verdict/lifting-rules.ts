/**
 * Finds the rules that lift a client's limits with `exempt` or `replaces`, for commands that see only one of the
 * client's descriptors.
 */
import { isAddressKey, listAddressEntries } from '../envoy-addresses.ts';
import type { DomainRules } from '../rules/domain-rules.ts';
import { parseNetwork } from '../rules/networks.ts';
import type { Entry } from '../rules/request.ts';
import type { Rule } from '../rules/rule.ts';

/**
 * Returns the rules that the client matches if Envoy also sends one of the entries alone, or an address in its other
 * form. Nothing tells which other entries the client's requests have.
 */
export function findCompanionRules({ root }: DomainRules, entries: readonly Entry[]): Rule[] {
  const own = entries.length === 1 ? root.step(entries[0] as Entry) : null;
  const nodes = new Set(entries.flatMap(listForms).map((entry) => root.step(entry)));
  return [...nodes]
    .flatMap((node) => (node === null || node === own ? [] : [node, ...node.additionalNodes]))
    .flatMap(({ rule }) => rule ?? []);
}

function listForms(entry: Entry): Entry[] {
  const network = isAddressKey(entry.key) ? parseNetwork(entry.value) : null;
  const others = network === null ? [] : listAddressEntries(network);
  return [entry, ...others.filter(({ key }) => key !== entry.key)];
}

/** Whether a request that matches both rules escapes `limit`, which may include an operator's changes. */
export function liftsLimit(rule: Rule, limit: Rule): boolean {
  if (limit.unlimited || limit.whenUnblocked !== undefined) return false;
  return rule.options.isExemption ? limit.limit.capacity > 0 : rule.replaces.includes(limit.name);
}

/** Whether the rule is an exemption in either form: `exempt`, or `unlimited` with `replaces`. */
export function isExemptingRule({ options, unlimited, replaces }: Rule): boolean {
  return options.isExemption === true || (unlimited && replaces.length > 0);
}
