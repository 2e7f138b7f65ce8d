/**
 * Reads `starts_on`, which sets the day on which a monthly or yearly window starts. Its value is either a day or an
 * entry key. With a key, each request supplies the day in that entry.
 */
import type { DescriptorConfig, LimitConfig } from '../../core/rules/limits-file.ts';
import { normalizeStartDay, parseStartDay } from '../../core/rules/start-day.ts';
import { Unit } from '../../core/rules/unit.ts';
import type { Path } from '../problem-list.ts';
import type { TreeMap } from '../yaml/tree.ts';
import { asString } from './matchers.ts';

export function readStartsOn(tree: TreeMap): Pick<LimitConfig, 'usesCalendar' | 'startsOn'> {
  const text = asString(tree['starts_on']);
  if (text === '') return {};
  const day = parseStartDay(text);
  return { usesCalendar: true, startsOn: { key: day === 0 ? text : '', day } };
}

/** Matches numbers, ordinals, dates and booleans. These are more likely mistakes than entry keys. */
const NOT_A_KEY = /^(?:true|false|[-+]?\d+(?:st|nd|rd|th|\W.*)?)$/is;

export function findStartsOnProblem({ starts_on: value }: TreeMap, unit: Unit): string | null {
  const text = asString(value);
  if (text === '')
    return 'starts_on is empty: use a day such as 15, a date such as 2026-03-15, or the key of the entry that contains the day';
  const day = parseStartDay(text);
  if (day === 0 && NOT_A_KEY.test(text)) {
    return `invalid start day '${text}': use a day such as 15, a date such as 2026-03-15, or the key of the entry that contains the day`;
  }
  if (day === 0 || unit !== Unit.YEAR || normalizeStartDay(unit, day) > 0) return null;
  return `a yearly limit needs a full date, such as starts_on: 2026-03-${text.padStart(2, '0')}`;
}

/**
 * Collects the entry keys that `starts_on` names. The limiter removes those entries from a request before matching, so
 * a descriptor cannot use the same key.
 */
export class StartKeys {
  /** The path of each key's first use. */
  readonly #paths = new Map<string, Path>();

  add(tree: TreeMap, path: Path): void {
    const key = readStartsOn(tree).startsOn?.key ?? '';
    if (key !== '' && !this.#paths.has(key)) this.#paths.set(key, path);
  }

  findConflicts(descriptors: readonly DescriptorConfig[]): [path: Path, message: string][] {
    if (this.#paths.size === 0) return [];
    const keys = new Set(descriptors.map(({ key }) => key));
    return [...this.#paths]
      .filter(([key]) => keys.has(key))
      .map(([key, path]) => [
        path,
        `'${key}' is also a descriptor key, so that descriptor would never match: rename one of them`,
      ]);
  }
}

/** With MERGE_DOMAIN_CONFIG, finds a key that is in `starts_on` in one file and is a descriptor key in another. */
export class MergedStartKeys {
  readonly #descriptorKeys = new Set<string>();
  readonly #startKeys = new Set<string>();

  /** Adds a file's keys. If one conflicts with an earlier file, returns that key and adds nothing. */
  addOrFindConflict(descriptors: readonly DescriptorConfig[]): string | undefined {
    const descriptorKeys = new Set(descriptors.map(({ key }) => key));
    const startKeys = new Set(descriptors.flatMap(listStartKeys));
    const conflict =
      [...descriptorKeys].find((key) => this.#startKeys.has(key)) ??
      [...startKeys].find((key) => this.#descriptorKeys.has(key));
    if (conflict !== undefined) return conflict;
    for (const key of descriptorKeys) this.#descriptorKeys.add(key);
    for (const key of startKeys) this.#startKeys.add(key);
    return undefined;
  }
}

function listStartKeys({ limit, additionalLimits = [] }: DescriptorConfig): string[] {
  return [limit, ...additionalLimits].flatMap((config) => config?.startsOn?.key || []);
}
