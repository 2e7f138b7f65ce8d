/** Checks each value's type and range against the field table. Other stages report unknown keys and missing values. */
import { REQUESTS_MAX } from '../../core/rules/limit.ts';
import { truncate } from '../../core/visible-text.ts';
import type { ProblemList } from '../problem-list.ts';
import type { Locator } from '../yaml/locator.ts';
import { YAML_ERROR_PREFIX } from '../yaml/node-walk.ts';
import { NO_COMMAS_ADVICE } from '../yaml/scalar-warnings.ts';
import { isTreeMap, type TreeMap, type TreeValue } from '../yaml/tree.ts';
import { FIELD_TABLE, getDescription } from './field-table.ts';
import type { Field, Level } from './field-types.ts';
import { describeExpectedValue, mayBeNull } from './fields.ts';

const FIELDS_BY_LEVEL = new Map<Level, readonly Field[]>();

function getFields(level: Level): readonly Field[] {
  return FIELDS_BY_LEVEL.getOrInsertComputed(level, () =>
    FIELD_TABLE.filter((field) => getDescription(field, level) !== undefined),
  );
}

export class ShapeCheck {
  readonly #locator: Locator;
  readonly #problems: ProblemList;
  readonly #path: (string | number)[] = [];

  constructor(locator: Locator, problems: ProblemList) {
    this.#locator = locator;
    this.#problems = problems;
  }

  /** If a large file is parsed in chunks, `firstIndex` is the file-wide index of the chunk's first descriptor. */
  check(map: TreeMap, level: Level = 'root', firstIndex = 0): void {
    for (const field of getFields(level)) {
      const value = map[field.name];
      if (value === undefined) continue;
      this.#path.push(field.name);
      if (!isValidValue(field, value, level)) this.#report(field, value);
      else if (field.kind === 'map' && isTreeMap(value)) this.check(value, field.innerLevel);
      else if (field.kind === 'list' && Array.isArray(value))
        this.#checkList(value, field, firstIndex);
      this.#path.pop();
    }
  }

  /** TreeReader has already reported entries that are not maps. */
  #checkList(list: readonly TreeValue[], { innerLevel }: Field, firstIndex: number): void {
    for (const [index, item] of list.entries()) {
      if (!isTreeMap(item)) continue;
      this.#path.push(firstIndex + index);
      this.check(item, innerLevel);
      this.#path.pop();
    }
  }

  #report(field: Field, value: TreeValue): void {
    const path = [...this.#path];
    if (this.#problems.hasErrorAt(path)) return;
    const found = `${formatValue(value)}${suggestFix(field, value)}`;
    const message = `${field.name} must be ${describeExpectedValue(field)}, not ${found}`;
    // `reference` is envoyproxy/ratelimit's wording of the error. It has none for `word` keys, which only Weir has.
    const reference = field.kind === 'word' ? message : `${YAML_ERROR_PREFIX}unmarshal errors:`;
    this.#problems.error({ offset: this.#locator.findOffset(path), path, message, reference });
  }
}

function isValidValue(field: Field, value: TreeValue, level: Level): boolean {
  if (value === null) return mayBeNull(field, level);
  const { kind, words = [], min = 0, max = REQUESTS_MAX } = field;
  switch (kind) {
    case 'text':
      return typeof value === 'string';
    case 'word':
      return typeof value === 'string' && words.includes(value);
    case 'flag':
      return typeof value === 'boolean';
    case 'number':
      return typeof value === 'number' && value >= min && value <= max;
    case 'list':
    case 'strings':
      return Array.isArray(value);
    default:
      return isTreeMap(value);
  }
}

function suggestFix({ name, kind }: Field, value: TreeValue): string {
  if (name === 'rate_limit' && Array.isArray(value)) return ': for several limits, use rate_limits';
  if (kind === 'list' && isTreeMap(value)) return ": start each entry with '- '";
  if (name === 'requests_per_unit' && typeof value === 'number' && value > REQUESTS_MAX) {
    return ': use a smaller limit with a shorter unit, such as day instead of month';
  }
  // The remaining advice is for strings, such as a quoted `"10"` where a number is expected.
  if (typeof value !== 'string') return '';
  const [, amount, unit] = /^(\d+) ?(?:\/|per) ?(\w+)$/.exec(value) ?? [];
  if (name === 'rate_limit' && unit !== undefined) {
    return `: write { unit: ${unit}, requests_per_unit: ${amount} }`;
  }
  if (kind === 'strings') return `: write [${value}]`;
  if (kind === 'number' && /^\d{1,3}(?:,\d{3})+$/.test(value)) return `: ${NO_COMMAS_ADVICE}`;
  const isQuoted =
    (kind === 'number' && /^\d+$/.test(value)) ||
    (kind === 'flag' && /^(?:true|false)$/.test(value));
  return isQuoted ? ': remove the quotes' : '';
}

function formatValue(value: TreeValue): string {
  if (Array.isArray(value)) return 'a list';
  if (typeof value === 'object' && value !== null) return 'a map';
  const text = typeof value === 'string' ? `'${value}'` : String(value);
  return truncate(text, VALUE_LENGTH_MAX);
}

const VALUE_LENGTH_MAX = 60;
