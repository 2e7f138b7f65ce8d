/** Reads a matcher, the part of a descriptor that selects entries: `key`, plus `value`, `values` or `cidr`. */
import type { DescriptorConfig } from '../../core/rules/limits-file.ts';
import { formatNetwork, parseNetwork } from '../../core/rules/networks.ts';
import { buildCompositeKey, formatListName } from '../../core/rules/rule-node.ts';
import { isWildcard } from '../../core/rules/wildcard.ts';
import type { TreeMap, TreeValue } from '../yaml/tree.ts';

export type Matcher = Pick<DescriptorConfig, 'key' | 'value' | 'values' | 'cidr'>;

/** Reports problems at paths relative to the current descriptor. */
export interface DescriptorProblems {
  error(path: Path, message: string): void;
  warn(path: Path, message: string): void;
}

type Path = readonly (string | number)[];
type ListName = 'values' | 'cidr';

/** Reads the descriptor's matcher. Invalid list entries are reported and left out of the result. */
export function readMatcher(item: TreeMap, problems: DescriptorProblems): Matcher {
  const key = asString(item['key']);
  const value = asString(item['value']);
  const lists = (['values', 'cidr'] as const).filter((candidate) => Array.isArray(item[candidate]));
  const [name] = lists;
  if (name === undefined) return { key, value };
  if (value !== '' || lists.length > 1) {
    problems.error(
      [name],
      'a descriptor can have only one of value, values and cidr: remove the others',
    );
  }
  if (isWildcard(key)) {
    const message = `key '${key}' contains a wildcard, which also matches the value: remove ${name}`;
    problems.error([name], message);
  }
  const list = readList(name, item[name] as TreeValue[], problems);
  return list.length === 0 ? { key, value } : { key, value: '', [name]: list };
}

/** Returns the valid entries, without duplicates. */
function readList(
  name: ListName,
  list: readonly TreeValue[],
  problems: DescriptorProblems,
): string[] {
  if (list.length === 0) {
    const message = `${name} is empty, so nothing would match: add an entry, or remove the key to match any value`;
    problems.error([name], message);
  }
  const entries = new Set<string>();
  for (const [index, item] of list.entries()) {
    // TreeReader has already reported entries that are not strings.
    if (typeof item !== 'string') continue;
    const path = [name, index];
    const entry = name === 'cidr' && item !== '' ? canonicalizeNetwork(item, path, problems) : item;
    if (entry === '') problems.error(path, `${name} has an empty entry: remove it`);
    else if (entry !== null && entries.has(entry))
      problems.warn(path, `${name} lists '${entry}' more than once`);
    else if (entry !== null) entries.add(entry);
  }
  return [...entries];
}

/** Returns the network in canonical form. Reports an error and returns null if it is malformed or has host bits set. */
function canonicalizeNetwork(
  text: string,
  path: Path,
  problems: DescriptorProblems,
): string | null {
  const network = parseNetwork(text);
  if (network === null) {
    problems.error(
      path,
      `invalid network '${text}': use a value such as 10.0.0.0/8, 2001:db8::/32 or 192.0.2.7`,
    );
    return null;
  }
  const canonical = formatNetwork(network);
  if (parseNetwork(canonical)?.address === network.address) return canonical;
  problems.error(path, `'${text}' has host bits set. Did you mean ${canonical}?`);
  return null;
}

/**
 * Returns one composite key (`key` or `key_value`) for each value that the matcher lists. Siblings must not share a
 * composite key.
 */
export function listCompositeKeys({ key, value, values, cidr }: Matcher): string[] {
  return (values ?? cidr ?? [value]).map((entry) => buildCompositeKey({ key, value: entry }));
}

/** Returns the name used in messages and metrics. */
export function formatMatcherName({ key, value, cidr, values = cidr }: Matcher): string {
  return buildCompositeKey({ key, value: values === undefined ? value : formatListName(values) });
}

/** Whether the matcher accepts values that it does not list: it has a wildcard, a network or no value. */
export function matchesManyValues({ key, value, values, cidr }: Matcher): boolean {
  const patterns = values ?? [value];
  return (
    isWildcard(key) ||
    cidr !== undefined ||
    patterns.some((entry) => entry === '' || isWildcard(entry))
  );
}

export function asString(value: TreeValue | undefined): string {
  return typeof value === 'string' ? value : '';
}
