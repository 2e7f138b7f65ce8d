/** Reads `replaces` and `required_keys`, and formats the messages about `quota`. */

import { PLACES_MAX } from '../../core/rules/leased/bounds.ts';
import type { RequiredKey } from '../../core/rules/limits-file.ts';
import { UNIT_NAMES, Unit } from '../../core/rules/unit.ts';
import { isTreeMap, type TreeMap } from '../yaml/tree.ts';
import { asString, type DescriptorProblems } from './matchers.ts';

/** For each unit, the setting that aligns its windows to the calendar. */
export const CALENDAR_SETTINGS: Readonly<Partial<Record<Unit, string>>> = {
  [Unit.WEEK]: 'WEEK_RATE_LIMIT_RESET_DAY',
  [Unit.MONTH]: 'USE_CALENDAR_MONTH_RATE_LIMIT',
  [Unit.YEAR]: 'USE_CALENDAR_YEAR_RATE_LIMIT',
};

export function readReplaces(limit: TreeMap, problems: DescriptorProblems): string[] {
  const { replaces, name } = limit;
  if (!Array.isArray(replaces)) return [];
  const ownName = asString(name);
  const names: string[] = [];
  for (const [index, item] of replaces.entries()) {
    if (!isTreeMap(item)) continue;
    const replaced = asString(item['name']);
    const path = ['replaces', index, 'name'];
    if (replaced === '') problems.error(path, 'should not have an empty replaces entry');
    else if (replaced === ownName) {
      problems.error(path, 'replaces should not contain name of same descriptor');
    }
    names.push(replaced);
  }
  return names;
}

/** Reads the top-level `required_keys` and `on_missing_key`. If `isOpen` is true, a request may lack the key. */
export function readRequiredKeys(
  root: TreeMap,
  problems: DescriptorProblems,
): readonly RequiredKey[] {
  const { required_keys: list, on_missing_key: onMissingKey } = root;
  const isOpen = onMissingKey === 'open';
  const keys = Array.isArray(list) ? list.map((key) => ({ key: asString(key), isOpen })) : [];
  for (const [index, { key }] of keys.entries()) {
    if (key !== '') continue;
    const message = 'required_keys has an empty entry, which no request can satisfy: remove it';
    problems.error(['required_keys', index], message);
  }
  if (keys.length === 0 && onMissingKey !== undefined) {
    problems.warn(['on_missing_key'], 'on_missing_key has no effect without required_keys');
  }
  return keys;
}

/** The windows of leased limits are always aligned to the Unix epoch, so they cannot follow the calendar. */
export function formatLeasedCalendarError(unit: Unit): string {
  const name = UNIT_NAMES[unit]?.toLowerCase();
  return `quota: leased cannot be used with unit: ${name} while ${CALENDAR_SETTINGS[unit]} is set. Remove quota or unset that setting`;
}

export function formatLeasedPerValueWarning(descriptorName: string): string {
  return `'${descriptorName}' has a counter for each value, but Weir leases only about ${PLACES_MAX} counters`;
}
