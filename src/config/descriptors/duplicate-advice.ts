/**
 * Builds the advice for two sibling descriptors that match the same entry, and finds the limits in one list that have
 * the same window.
 */

import { findUntaggedLimits } from '../../core/rules/key-tags.ts';
import type { LimitConfig } from '../../core/rules/limits-file.ts';
import { isTreeMap, type TreeMap } from '../yaml/tree.ts';

/** What the advice needs to know about a descriptor. The parsed tree itself is too large to keep. */
export interface Sibling {
  /** The index in its `descriptors` list. */
  readonly index: number;
  /** Whether `values` or `cidr` has more than one entry. */
  readonly isList: boolean;
  readonly hasChildren: boolean;
  readonly hasRateLimit: boolean;
  readonly isUnlimited: boolean;
  readonly hasConcurrent: boolean;
}

export const SAME_WINDOW_WARNING =
  'another limit in this list has the same window: give this limit a name so that it keeps its counter when the list changes';

export function describeSibling(item: TreeMap, index: number, valueCount: number): Sibling {
  const { rate_limit: limit } = item;
  return {
    index,
    isList: valueCount > 1,
    hasChildren: Array.isArray(item['descriptors']),
    hasRateLimit: isTreeMap(limit) || Array.isArray(item['rate_limits']),
    isUnlimited: isTreeMap(limit) && limit['unlimited'] === true,
    hasConcurrent: isTreeMap(item['concurrent']),
  };
}

export function adviseOnDuplicate(key: string, first: Sibling, second: Sibling): string {
  if (first.isList || second.isList) return 'Remove that value from one of the two descriptors';
  const steps: string[] = [];
  if (first.hasChildren && second.hasChildren) steps.push('combine their nested descriptors');
  if (isIncompatible(first, second) || isIncompatible(second, first))
    steps.push('keep only one of the limits');
  else if (first.hasRateLimit && second.hasRateLimit)
    steps.push('list both limits under rate_limits');
  return [`Merge the two '${key}' descriptors`, ...steps].join(', and ');
}

function isIncompatible(sibling: Sibling, other: Sibling): boolean {
  if (sibling.isUnlimited) return other.hasRateLimit || other.hasConcurrent;
  return sibling.hasConcurrent && other.hasConcurrent;
}

/**
 * Returns the indexes of the limits that need a name to identify their counter. If several limits have the same window,
 * one uses the plain counter key. The key of each other limit includes its name or, if it has none, its position, which
 * changes when the list is edited.
 */
export function findUnnamedSameWindowLimits(limits: readonly LimitConfig[]): number[] {
  const windows = limits.map(({ unit, unitMultiplier, algorithm, usesCalendar }) =>
    [unit, unitMultiplier, algorithm, usesCalendar].join(),
  );
  const plainKeyOwners = findUntaggedLimits(limits, windows);
  return [...limits.keys()].filter(
    (index) => limits[index]?.name === '' && !plainKeyOwners.has(index),
  );
}
