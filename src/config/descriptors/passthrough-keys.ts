/** The `rate_limit` keys whose values are copied into the rule unchanged. */

import type { LimitOptions } from '../../core/rules/limits-file.ts';
import { FIELD_TABLE } from '../schema/field-table.ts';
import type { TreeMap, TreeValue } from '../yaml/tree.ts';

export const PASSTHROUGH_KEYS = FIELD_TABLE.flatMap(({ name, property }) =>
  property === undefined ? [] : [{ name, property }],
);

export function readPassthroughKeys(tree: TreeMap): LimitOptions {
  const values: Partial<Record<keyof LimitOptions, TreeValue>> = {};
  for (const { name, property } of PASSTHROUGH_KEYS) {
    const value = tree[name] ?? false;
    if (value !== false) values[property] = value;
  }
  // ShapeCheck has already validated the types.
  return values as LimitOptions;
}
