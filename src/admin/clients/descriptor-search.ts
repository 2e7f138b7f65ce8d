/** Finds the descriptors under which an ID or an IP address is counted, in the form that Envoy sends. */

import {
  formatAddress,
  formatMasked,
  isAddressKey,
  isMaskOf,
  listAddressForms,
  MASKED_KEY,
} from '../../core/envoy-addresses.ts';
import { OperationError } from '../../core/operation-error.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { type Network, parseNetwork } from '../../core/rules/networks.ts';
import { NodeKind } from '../../core/rules/node-kind.ts';
import { formatDescriptor, parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Entries } from '../../core/rules/request.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import { isWildcard } from '../../core/rules/wildcard.ts';
import { isExemptingRule } from '../../core/verdict/lifting-rules.ts';
import { quoteForShell } from '../../core/visible-text.ts';
import { appliesToDomain } from '../../customers/overrides/override-set.ts';
import { findCoveredRules } from '../../customers/records/covered-rules.ts';
import { pace } from '../../runtime/pacer.ts';
import type { ReadContext } from '../access/context.ts';
import { applyMasks, type FoundDescriptor, type TrafficContext } from './traffic-evidence.ts';

/** Reading the counters of each descriptor takes a call to Redis. */
const DESCRIPTORS_MAX = 50;
const OVERRIDDEN_MAX = 10;
/** A longer `values` list is treated like a rule for any value. */
export const LISTED_VALUES_MAX = 5;
const SUGGESTIONS_MAX = 2;
const NODES_PER_STEP = 1000;
/** Nested `values` lists multiply the ways to reach a node, so a walk can be far longer than the limits file. */
const VISITS_MAX = 500_000;

/** A value to search for under any key, or the entries of a descriptor that may have the wrong order or depth. */
type Sought = string | Entries;

interface SearchResult {
  readonly found: readonly FoundDescriptor[];
  readonly isTruncated: boolean;
}

/** Searches for an operator's text as a descriptor and as a value, because an ID can contain `=`. */
export async function searchDescriptors(
  context: TrafficContext,
  rules: DomainRules,
  text: string,
): Promise<SearchResult> {
  if (text === '') return { found: [], isTruncated: false };
  const entries = text.includes('=') ? parseDescriptor(text)?.entries : undefined;
  const sought = entries === undefined ? [text] : [entries, text];
  const results = await Promise.all(sought.map((item) => findDescriptors(context, rules, item)));
  const found = results.flatMap((result) => result.found);
  const customer = { key: rules.customerKey, value: text };
  const isCustomerId = customer.key !== '' && !isAddressKey(customer.key);
  if (isCustomerId && findCoveredRules(rules, customer).length > 0)
    found.push({ entries: [customer] });
  return { found: deduplicate(found), isTruncated: results.some(({ isTruncated }) => isTruncated) };
}

/** Marks the descriptors that have an override, and adds those with the text as a value, which may have other open values. */
export function addOverridden(
  { overrides, ruleSource }: Pick<ReadContext, 'overrides' | 'ruleSource'>,
  domain: string,
  text: string,
  found: readonly FoundDescriptor[],
): (FoundDescriptor & { readonly hasOverride: boolean })[] {
  const forms = listAddressForms(text);
  const values = new Set([
    ...forms,
    ...found.flatMap(({ entries }) => entries.at(-1)?.value ?? []),
  ]);
  const overridden = overrides.set.overrides.flatMap((override) => {
    const entries = (override.what.kind !== 'force' && override.what.descriptor) || [];
    const isRelated = entries.some(({ key, value }) => key !== '*' && values.has(value));
    return isRelated && appliesToDomain(override, domain, ruleSource.current) ? { entries } : [];
  });
  const texts = new Set(overridden.map(({ entries }) => formatDescriptor(entries)));
  const added = overridden
    .filter(({ entries }) => entries.some(({ value }) => forms.includes(value)))
    .slice(0, OVERRIDDEN_MAX);
  return deduplicate([...found, ...added]).map((item) => ({
    ...item,
    hasOverride: texts.has(formatDescriptor(item.entries)),
  }));
}

/** Returns the descriptors that use the most sought entries. */
async function findDescriptors(
  context: TrafficContext,
  rules: DomainRules,
  sought: Sought,
): Promise<SearchResult> {
  let paths: Entries[] = [];
  let [usedMax, visited] = [1, 0];
  for (const { node, entries, used } of walk(rules.root, sought, [], 0)) {
    if (++visited > VISITS_MAX) break;
    if (visited % NODES_PER_STEP === 0) await pace();
    if (node.rule === null || used < usedMax) continue;
    if (used > usedMax && typeof sought !== 'string') [paths, usedMax] = [[], used];
    // An exemption comes first, because the client's other limits may not apply.
    if (paths.length <= DESCRIPTORS_MAX)
      paths.splice(isExemptingRule(node.rule) ? 0 : paths.length, 0, entries);
    // Only a search for entries can find better matches later.
    else if (typeof sought === 'string') break;
  }
  // Descriptors with the same keys share one sample.
  const sampleKeys = memoize(context.sampleKeys);
  const masked = paths
    .slice(0, DESCRIPTORS_MAX)
    .map((entries) => applyMasks({ replica: context.replica, sampleKeys }, rules, entries));
  return {
    found: deduplicate((await Promise.all(masked)).flat()),
    isTruncated: paths.length > DESCRIPTORS_MAX || visited > VISITS_MAX,
  };
}

function deduplicate(found: readonly FoundDescriptor[]): FoundDescriptor[] {
  return [...new Map(found.map((item) => [formatDescriptor(item.entries), item])).values()];
}

/** Adds the descriptors that the operator may have meant to the error about a descriptor without a limit. */
export async function addSuggestions(
  context: TrafficContext,
  rules: DomainRules,
  { entries, isBlock = false }: { readonly entries: Entries; readonly isBlock?: boolean },
  error: OperationError,
): Promise<OperationError> {
  const [{ key, value } = { key: '', value: '' }] = entries.slice(-1);
  let { found } = await findDescriptors(context, rules, entries);
  if (found.length === 0) ({ found } = await findDescriptors(context, rules, value || key));
  const texts = found.map((item) =>
    formatDescriptor(item.entries.map((entry) => ({ ...entry, value: entry.value || 'VALUE' }))),
  );
  if (texts.length === 0) return error;
  const examples = texts.slice(0, SUGGESTIONS_MAX).join("' or '");
  const advice = texts.includes(formatDescriptor(entries))
    ? 'its rule is unlimited or exempt, so change the limits file'
    : `use all keys of a rule in order, such as '${examples}'${isBlock ? suggestValueBlock(entries, found) : ''}`;
  return new OperationError(error.code, `${error.message}: ${advice}`);
}

/** If the client's key is nested, one descriptor may cover only some of its requests, such as those for one tool. */
function suggestValueBlock(entries: Entries, found: readonly FoundDescriptor[]): string {
  const [client, ...others] = entries;
  if (client === undefined || client.value === '' || others.length > 0) return '';
  const isNested = found.some((item) =>
    item.entries.some(({ key, value }) => key === client.key && value === client.value),
  );
  if (!isNested) return '';
  const target = quoteForShell(formatDescriptor([{ key: '*', value: client.value }]));
  return `. That blocks only requests with exactly that descriptor. To block all of the client's requests, use ${target}, but only if no other key can have that value`;
}

/** Yields every node, once for each way to reach it. `used` counts the entries that hold a sought value. */
function* walk(
  parent: RuleNode,
  sought: Sought,
  before: Entries,
  usedBefore: number,
): Generator<{ node: RuleNode; entries: Entries; used: number }> {
  for (const node of parent.children()) {
    if (node.spec.kind === NodeKind.KEY_WILDCARD) continue;
    for (const [value, isSought] of listValues(node, sought, usedBefore)) {
      const entries = [...before, { key: node.spec.key, value }];
      const used = usedBefore + Number(isSought);
      yield { node, entries, used };
      yield* walk(node, sought, entries, used);
    }
  }
}

/** Returns the values with which a request reaches the node, and whether each is the sought one. */
function listValues(node: RuleNode, sought: Sought, used: number): [string, boolean][] {
  const { key, kind, value, values = [value] } = node.spec;
  const isAnyKey = typeof sought === 'string';
  const text = isAnyKey ? sought : findValue(sought, key);
  const network = isAddressKey(key) ? parseNetwork(text) : null;
  if (network !== null) return listAddresses(node, network, text).map((sent) => [sent, true]);
  const isListed =
    (kind === NodeKind.LITERAL || kind === NodeKind.LIST) &&
    values.length <= LISTED_VALUES_MAX &&
    !values.some(isWildcard);
  const others = (isListed ? values : ['']).map((other): [string, boolean] => [other, false]);
  if (text === '' || (isAnyKey && (used > 0 || isAddressKey(key)))) return others;
  const own: [string, boolean][] = selectsNode(node, text) ? [[text, true]] : [];
  return isAnyKey ? [...own, ...others] : own;
}

/** Either address key can stand in for the other. */
function findValue(entries: Entries, key: string): string {
  const entry =
    entries.find((other) => other.key === key) ??
    entries.find((other) => isAddressKey(other.key) && isAddressKey(key));
  return entry?.value ?? '';
}

/** Under MASKED_KEY, an address without a prefix length stays bare until `applyMasks`. */
function listAddresses(node: RuleNode, network: Network, text: string): string[] {
  const { key, kind, value, values = [value] } = node.spec;
  if (key !== MASKED_KEY && network.bits < 128) return [];
  if (key === MASKED_KEY && kind !== NodeKind.CIDR) {
    const declared = values.find((listed) => isMaskOf(listed, network));
    if (declared !== undefined) return [declared];
  }
  const sent =
    key === MASKED_KEY && text.includes('/') ? formatMasked(network) : formatAddress(network);
  return selectsNode(node, sent) ? [sent] : [];
}

function selectsNode(node: RuleNode, value: string): boolean {
  return node.parent?.step({ key: node.spec.key, value }) === node;
}

function memoize<T>(compute: (text: string) => T): (text: string) => T {
  const results = new Map<string, T>();
  return (text) => results.getOrInsertComputed(text, compute);
}
