/** Suggests fixes for duplicates: sibling descriptors that match the same entry, and limits with the same window. */

import { findUntaggedLimits } from '../../core/rules/key-tags.ts';
import type { LimitConfig } from '../../core/rules/limits-file.ts';
import { isTreeMap, type TreeMap } from '../yaml/tree.ts';

/** A summary of a descriptor, kept for later duplicate errors. The parsed YAML is too large to keep. */
export interface Sibling {
  /** The index in its `descriptors` list. */
  readonly index: number;
  /** Whether `values` or `cidr` has more than one entry. */
  readonly hasSeveralValues: boolean;
  readonly hasChildren: boolean;
  readonly hasRateLimit: boolean;
  readonly isUnlimited: boolean;
  readonly hasConcurrent: boolean;
}

export const SAME_WINDOW_WARNING =
  'another limit in this list has the same window: give this limit a name so that it keeps its counter when the list changes';

export function describeSibling(item: TreeMap, index: number, valueCount: number): Sibling {
  const { rate_limit: limit } = item;
  const isExempt = item['exempt'] === true;
  return {
    index,
    hasSeveralValues: valueCount > 1,
    hasChildren: Array.isArray(item['descriptors']),
    hasRateLimit: isExempt || isTreeMap(limit) || Array.isArray(item['rate_limits']),
    isUnlimited: isExempt || (isTreeMap(limit) && limit['unlimited'] === true),
    hasConcurrent: isTreeMap(item['concurrent']),
  };
}

export function adviseOnDuplicate(key: string, first: Sibling, second: Sibling): string {
  if (first.hasSeveralValues || second.hasSeveralValues)
    return 'Remove that value from one of the two descriptors';
  const steps: string[] = [];
  if (first.hasChildren && second.hasChildren) steps.push('combine their nested descriptors');
  if (isIncompatible(first, second) || isIncompatible(second, first))
    steps.push('keep only one of the limits');
  else if (first.hasRateLimit && second.hasRateLimit)
    steps.push('list both limits under rate_limits');
  const merged = [`the two '${key}' descriptors`, ...steps].join(', and ');
  // Merged limits count the same requests, so a limit for failed logins would lock out every visitor.
  return hasLimit(first) && hasLimit(second)
    ? `If the limits count different requests, nest one under a separate descriptor, and send that with a generic_key action. Otherwise, merge ${merged}`
    : `Merge ${merged}`;
}

const hasLimit = ({ hasRateLimit, hasConcurrent }: Sibling): boolean =>
  hasRateLimit || hasConcurrent;

function isIncompatible(sibling: Sibling, other: Sibling): boolean {
  if (sibling.isUnlimited) return other.hasRateLimit || other.hasConcurrent;
  return sibling.hasConcurrent && other.hasConcurrent;
}

/**
 * Returns the indexes of the limits that could lose their count when the list is edited. Limits with the same window
 * need different counter keys, so all but one add their name to the key. An unnamed limit adds its position instead.
 */
export function findUnnamedSameWindowLimits(limits: readonly LimitConfig[]): number[] {
  const windows = limits.map(({ unit, unitMultiplier, algorithm, usesCalendar }) =>
    [unit, unitMultiplier, algorithm, usesCalendar].join(),
  );
  const untaggedIndexes = findUntaggedLimits(limits, windows);
  return [...limits.keys()].filter(
    (index) => limits[index]?.name === '' && !untaggedIndexes.has(index),
  );
}
