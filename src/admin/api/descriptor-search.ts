/** Finds the descriptors under which an ID or an IP address is counted, in the form that Envoy sends. */
import { OperationError } from '../../core/operation-error.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { type Network, parseNetwork } from '../../core/rules/networks.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import { NodeKind, type RuleNode } from '../../core/rules/rule-node.ts';
import { isWildcard } from '../../core/rules/wildcard.ts';
import type { Entries } from '../../customers/store/customer-limits.ts';
import { pace } from '../../runtime/pacer.ts';
import { awaitWithin } from '../../runtime/waits.ts';
import { parseEntries } from '../../usage/usage-keys.ts';
import type { AdminContext } from './context.ts';
import {
  formatAddress,
  formatMasked,
  isAddressKey,
  isIPv4,
  isMaskOf,
  MASKED_KEY,
} from './envoy-addresses.ts';

/** Reading the counters of each descriptor takes a call to Redis. */
const DESCRIPTORS_MAX = 50;
/** A longer `values` list is treated like a rule for any value. */
const LISTED_VALUES_MAX = 5;
const SUGGESTIONS_MAX = 2;
const NODES_PER_STEP = 1000;
/** Evidence from traffic is optional, so it must not hold up a change during a Redis outage. */
const LOOKUP_MS_MAX = 2000;
/** The prefix lengths to try if no stored key shows one. The first is the one that the recipes use. */
const COMMON_LENGTHS = { ipv4: [32, 24, 16], ipv6: [64, 128, 56, 48] } as const;

export type SearchContext = Pick<AdminContext, 'sampleKeys'> & {
  readonly replica: Pick<AdminContext['replica'], 'counters'>;
};

export interface FoundDescriptor {
  /** An empty value stands for one that only the request can supply. */
  readonly entries: Entries;
  /** The prefix length of `masked_remote_address`, if traffic did not confirm it. */
  readonly assumedLength?: number | undefined;
}

/** A value to search for under any key, or the entries of a descriptor that may have the wrong order or depth. */
export type Sought = string | Entries;

/** Returns the descriptors that use the most sought entries. */
export async function findDescriptors(
  context: SearchContext,
  rules: DomainRules,
  sought: Sought,
): Promise<{ found: FoundDescriptor[]; isTruncated: boolean }> {
  let paths: Entries[] = [];
  let [usedMax, visited] = [1, 0];
  for (const { node, entries, used } of walk(rules.root, sought, [], 0)) {
    if (++visited % NODES_PER_STEP === 0) await pace();
    if (node.rule === null || used < usedMax) continue;
    if (used > usedMax && typeof sought !== 'string') [paths, usedMax] = [[], used];
    if (paths.length <= DESCRIPTORS_MAX) paths.push(entries);
  }
  // Descriptors with the same keys share one sample.
  const sampleKeys = memoize(context.sampleKeys);
  const masked = paths
    .slice(0, DESCRIPTORS_MAX)
    .map((entries) => applyMasks({ replica: context.replica, sampleKeys }, rules, entries));
  const found = (await Promise.all(masked)).flat();
  const distinct = new Map(found.map((item) => [formatDescriptor(item.entries), item]));
  return { found: [...distinct.values()], isTruncated: paths.length > DESCRIPTORS_MAX };
}

/** Adds the descriptors that the operator may have meant to the error about a descriptor without a limit. */
export async function addSuggestions(
  context: SearchContext,
  rules: DomainRules,
  entries: Entries,
  error: OperationError,
): Promise<OperationError> {
  const [{ key, value } = { key: '', value: '' }] = entries.slice(-1);
  let { found } = await findDescriptors(context, rules, entries);
  if (found.length === 0) ({ found } = await findDescriptors(context, rules, value || key));
  const texts = found.map((item) =>
    formatDescriptor(item.entries.map((entry) => ({ ...entry, value: entry.value || 'VALUE' }))),
  );
  if (texts.length === 0) return error;
  const advice = texts.includes(formatDescriptor(entries))
    ? 'its rule is unlimited, so change the limits file'
    : `use all keys of a rule in order, such as '${texts.slice(0, SUGGESTIONS_MAX).join("' or '")}'`;
  return new OperationError(error.code, `${error.message}: ${advice}`);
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

/** Gives a bare address under MASKED_KEY each prefix length that traffic has, or else the most common length. */
export async function applyMasks(
  context: SearchContext,
  rules: DomainRules,
  entries: Entries,
): Promise<FoundDescriptor[]> {
  const index = entries.findIndex(({ key, value }) => key === MASKED_KEY && !value.includes('/'));
  const address = parseNetwork(entries[index]?.value ?? '');
  if (address === null) return [{ entries }];
  const mask = (length: number): FoundDescriptor => ({
    entries: entries.with(index, { key: MASKED_KEY, value: formatMasked(address, length) }),
  });
  const seen = await sampleLengths(context, rules, entries, address);
  if (seen.length > 0) return seen.map(mask);
  const lengths = COMMON_LENGTHS[isIPv4(address) ? 'ipv4' : 'ipv6'];
  const common = lengths.map(mask);
  const inUse = await Promise.all(common.map((item) => hasTraffic(context, rules, item.entries)));
  return inUse.includes(true)
    ? common.filter((_, at) => inUse[at])
    : [{ ...mask(lengths[0]), assumedLength: lengths[0] }];
}

/** Returns the prefix lengths in some stored keys of the descriptor's rule, for the address's IP version. */
async function sampleLengths(
  { sampleKeys }: SearchContext,
  { domain, root }: DomainRules,
  entries: Entries,
  address: Network,
): Promise<number[]> {
  const names = entries.map(({ key }) => key);
  const index = names.indexOf(MASKED_KEY);
  // Rules with the same keys, such as two routes, can have different masks.
  const findParent = (list: Entries) =>
    list.slice(0, index).reduce<RuleNode | null>((node, entry) => node?.step(entry) ?? null, root);
  const scope = `${[domain, ...names].map((name) => `${name.length}:${name}`).join()}=`;
  const lookup = sampleKeys(scope).catch(() => []);
  const lengths = ((await awaitWithin(lookup, LOOKUP_MS_MAX)) ?? []).flatMap((key) => {
    const stored = parseEntries(names, key.slice(key.indexOf(scope) + scope.length)) ?? [];
    const value = stored[index]?.value ?? '';
    const network = parseNetwork(value);
    const isEvidence =
      network !== null &&
      formatMasked(network) === value &&
      isIPv4(network) === isIPv4(address) &&
      findParent(stored) === findParent(entries);
    return isEvidence ? Number(value.split('/')[1]) : [];
  });
  return [...new Set(lengths)].toSorted((a, b) => b - a);
}

/** Whether a counter or a lockout proves that requests have this descriptor. Never throws. */
export async function hasTraffic(
  { replica }: SearchContext,
  { domain }: DomainRules,
  entries: Entries,
): Promise<boolean> {
  const lookup = replica.counters({ domain, entries, limit: '', credit: 0 }).catch(() => []);
  const readings = (await awaitWithin(lookup, LOOKUP_MS_MAX)) ?? [];
  return readings.some(({ after, blockedMs }) => after > 0 || blockedMs !== undefined);
}

function memoize<T>(compute: (text: string) => T): (text: string) => T {
  const results = new Map<string, T>();
  return (text) => {
    if (!results.has(text)) results.set(text, compute(text));
    return results.get(text) as T;
  };
}
