/** Formats the keys that `weir explain` and /rlconfig show as `name: value`. */

import { truncate } from '../../core/visible-text.ts';
import type { TreeMap, TreeValue } from '../yaml/tree.ts';
import { FIELD_TABLE, getDescription } from './field-table.ts';
import type { Level } from './field-types.ts';

const VALUE_LENGTH_MAX = 200;

const SHOWN_FIELDS = FIELD_TABLE.filter(({ isShownInExplain }) => isShownInExplain === true);

export function formatShownFields(map: TreeMap, level: Level): string[] {
  return SHOWN_FIELDS.flatMap((field) => {
    const value = map[field.name];
    // The field table describes a key only at the levels where the key is valid.
    if (getDescription(field, level) === undefined || value === undefined || value === null)
      return [];
    return [`${field.name}: ${formatFlowYaml(value)}`];
  });
}

/** Formats a value as flow-style YAML for display. Nothing is quoted. */
function formatFlowYaml(value: TreeValue): string {
  const text = Array.isArray(value)
    ? `[${value.map(formatFlowYaml).join(', ')}]`
    : typeof value === 'object' && value !== null
      ? `{${Object.entries(value)
          .map(([key, inner]) => `${key}: ${formatFlowYaml(inner)}`)
          .join(', ')}}`
      : String(value);
  return truncate(text, VALUE_LENGTH_MAX);
}
