/** The `rate_limit` keys whose values are copied into the rule unchanged. */

import type { LimitOptions } from '../../core/rules/limits-file.ts';
import { FIELD_TABLE } from '../schema/field-table.ts';
import type { TreeMap, TreeValue } from '../yaml/tree.ts';
import { readAlgorithm } from './algorithm.ts';

export const PASSTHROUGH_KEYS = FIELD_TABLE.flatMap(({ name, property }) =>
  property === undefined ? [] : [{ name, property }],
);

/** Each name completes the warning "KEY has no effect with …". */
const CONDITIONS = {
  unlimited: (tree: TreeMap) => tree['unlimited'] === true,
  'quota: leased': (tree: TreeMap) => tree['quota'] === 'leased',
  // Any algorithm other than fixed windows.
  'this algorithm': (tree: TreeMap) => readAlgorithm(tree) !== undefined,
};
/** Each key is ignored if the limit meets any of the listed conditions. */
const IGNORED_WHEN: readonly (readonly [
  key: string,
  conditions: readonly (keyof typeof CONDITIONS)[],
])[] = [
  ['hidden', ['unlimited']],
  ['warn_near', ['unlimited', 'quota: leased']],
  ['suggest', ['unlimited', 'quota: leased', 'this algorithm']],
];

export function readPassthroughKeys(tree: TreeMap): LimitOptions {
  const values: Partial<Record<keyof LimitOptions, TreeValue>> = {};
  for (const { name, property } of PASSTHROUGH_KEYS) {
    const value = tree[name] ?? false;
    if (value !== false) values[property] = value;
  }
  // ShapeCheck has already validated the types.
  return values as LimitOptions;
}

export function findIgnoredKeys(tree: TreeMap): (readonly [key: string, warning: string])[] {
  return IGNORED_WHEN.flatMap(([key, conditions]) => {
    if (tree[key] !== true) return [];
    const condition = conditions.find((name) => CONDITIONS[name](tree));
    return condition === undefined
      ? []
      : [[key, `${key} has no effect with ${condition}. Remove it`]];
  });
}
