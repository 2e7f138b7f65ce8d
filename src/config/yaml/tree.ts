/**
 * A limits file as plain data. `TreeReader` builds the tree, `ShapeCheck` validates it and `DescriptorReader` reads it.
 * Valid values of enumerated keys, such as `algorithm`, are converted to lowercase.
 */
import type { JsonObject } from '../../core/rules/limits-file.ts';

/** A value whose type has not been validated. */
export type TreeValue = string | number | boolean | null | TreeMap | TreeValue[] | JsonObject;
export interface TreeMap {
  [field: string]: TreeValue;
}

/** Returns null if the domain is missing, empty or not a string. */
export function getDomain(tree: TreeMap): string | null {
  const { domain } = tree;
  return typeof domain === 'string' && domain !== '' ? domain : null;
}

export function isTreeMap(value: TreeValue | undefined): value is TreeMap {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
