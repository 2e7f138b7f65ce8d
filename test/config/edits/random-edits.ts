/** Generates limits files and edits from the field table, and requests that reach their rules. */
import { parseLimits } from '../../../src/config/parse-limits.ts';
import type { ParsedLimits } from '../../../src/config/parsed-limits.ts';
import { FIELD_TABLE, getDescription } from '../../../src/config/schema/field-table.ts';
import type { Field, Level } from '../../../src/config/schema/field-types.ts';

export type Tree = Record<string, unknown>;

const DAILY = { unit: 'day', requests_per_unit: 2 };
const HOURLY = { unit: 'hour', requests_per_unit: 1 };
const WILDCARDS = ['a*', '*b', 'ab*', '*bc', 'a*c', '*b*', '*c*', '*', 'ax*', 'ab*bc', '10.1.*'];

/** A key that is not a flag, a number or a word needs at least two values here. */
const EXAMPLES: Readonly<Record<string, readonly unknown[]>> = {
  domain: ['d', 'e'],
  descriptors: ['k', 'j'].map((key) => [{ key, rate_limit: DAILY }]),
  customer_key: ['k', 'j'],
  required_keys: [['k'], ['j']],
  key: ['k', 'j', 'k*', '*_a'],
  value: [...WILDCARDS, 'a', 'ax', '10.1.0.1'],
  values: [['a', 'b'], ['b', 'a'], ['a'], ['ax', 'a*'], ['*c', 'b*']],
  cidr: [['10.0.0.0/8'], ['10.1.0.0/16', '::/0'], ['10.1.0.1']],
  rate_limit: [
    DAILY,
    HOURLY,
    { unlimited: true },
    { unlimited: true, replaces: [{ name: 'x' }] },
    { ...DAILY, name: 'x' },
    { ...DAILY, unit: 'month' },
    { ...DAILY, unit: 'week', calendar: true },
    { ...DAILY, algorithm: 'token_bucket' },
  ],
  rate_limits: [
    [DAILY, HOURLY],
    [DAILY],
    [
      { ...DAILY, name: 'x' },
      { ...DAILY, name: 'y' },
    ],
  ],
  concurrent: [1, 2].map((requests) => ({ requests, expires: '1m' })),
  exempt: [true],
  expires: ['1m', '2m'],
  metadata: [{ a: true }, { a: false }, { b: 1 }],
  plans: [{ pro: 5 }, { pro: 6 }],
  starts_on: ['15', 'day'],
  replaces: [[{ name: 'x' }], [{ name: 'y' }]],
  block_for: ['1h', '2h'],
  name: ['x', 'y'],
  on_limit: [{ body: 'a' }, { headers: { a: 'b' } }],
  headers: [{ a: 'b' }, { a: 'c' }],
  body: ['a', 'b'],
  timezone: ['Asia/Tokyo', 'Europe/Berlin'],
};

export function listExamples({ name, kind, words }: Field): readonly unknown[] {
  const examples =
    kind === 'flag' ? [true, false] : kind === 'number' ? [3, 4, 1] : (words ?? EXAMPLES[name]);
  if (examples === undefined) throw new Error(`add values for ${name} to EXAMPLES`);
  return examples;
}

export const listFields = (level: Level): Field[] =>
  FIELD_TABLE.filter((field) => getDescription(field, level) !== undefined);

/** Returns the file's maps, outermost first. */
export function listMaps(map: Tree, level: Level = 'root'): { map: Tree; level: Level }[] {
  const inner = FIELD_TABLE.flatMap(({ name, innerLevel }) =>
    innerLevel && map[name]
      ? [map[name]].flat().flatMap((own) => listMaps(own as Tree, innerLevel))
      : [],
  );
  return [{ map, level }, ...inner];
}

export const parseTree = (file: Tree): ParsedLimits =>
  parseLimits('limits.yaml', JSON.stringify(file));
/** Unlike `structuredClone`, this also separates the uses of one example. */
export const copy = <T>(value: T): T => value && JSON.parse(JSON.stringify(value));

const VALUES =
  'z a b ax az zb zc bz ab azb azc abz abc zbc zbz zcz bzc axz axb axc azbz azbc abzc abzbc zbcz zcbz a* *b 10.1.0.1 10.1.0.2 10.2.0.1 10.1.b ::1';
const ENTRIES = [...VALUES.split(' ').map((value) => `k=${value}`), 'j=z', 'j=a', 'kk=z'];

export class EditGenerator {
  readonly #numbers: Iterator<number>;

  constructor(numbers: Iterator<number>) {
    this.#numbers = numbers;
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#numbers.next().value % items.length] as T;
  }

  #pickExample(name: string): Tree {
    return { [name]: copy(this.#pick(EXAMPLES[name] ?? [])) };
  }

  #createDescriptor(depth: number): Tree {
    const matcher = this.#pick(['value', 'value', 'value', 'values', 'cidr', '']);
    const limit = this.#pick([
      'rate_limit',
      'rate_limit',
      'rate_limits',
      'concurrent',
      'exempt',
      '',
    ]);
    const isParent = depth === 0 && this.#pick([true, false, false]);
    return {
      key: 'k',
      ...(matcher && this.#pickExample(matcher)),
      ...(limit && this.#pickExample(limit)),
      ...(isParent && { descriptors: [1, 1].map((own) => this.#createDescriptor(own)) }),
    };
  }

  createFile(): Tree {
    const file = {
      domain: 'd',
      descriptors: [0, 0, 0].map((depth) => this.#createDescriptor(depth)),
    };
    for (let count = 0; count < 3; count += 1) this.edit(file);
    return file;
  }

  /** Edits the file in place, which may make it invalid. Returns the kind of edit. */
  edit(file: Tree): string {
    const maps = listMaps(file);
    const kind = this.#pick(['set', 'set', 'set', 'set', 'unset', 'add', 'remove', 'move']);
    if (kind === 'set' || kind === 'unset') {
      const { map, level } = this.#pick(maps);
      const fields = listFields(level).filter(
        ({ name }) => name !== 'domain' && (kind === 'set' || name in map),
      );
      if (fields.length === 0) return 'none';
      const field = this.#pick(fields);
      map[field.name] = kind === 'set' ? copy(this.#pick(listExamples(field))) : undefined;
      return field.name;
    }
    const names =
      kind === 'add' ? ['descriptors'] : ['descriptors', 'values', 'cidr', 'rate_limits'];
    const list =
      this.#pick(maps.flatMap(({ map }) => names.map((name) => map[name])).filter(Array.isArray)) ??
      [];
    const moved =
      kind === 'add' ? [this.#createDescriptor(0)] : list.splice(this.#pick([...list.keys()]), 1);
    if (kind !== 'remove') list.splice(this.#pick([...list.keys(), list.length]), 0, ...moved);
    return kind;
  }

  createRequests(): string[] {
    return ENTRIES.flatMap((entry) => {
      const nested = Array.from({ length: 5 }, () => `${entry},${this.#pick(ENTRIES)}`);
      const together = `${entry}@2 + ${this.#pick(ENTRIES)}@2`;
      return [entry, ...nested, together, `${nested[0]}@3`, `${entry}@2~1/day`, `${entry},day=9`];
    });
  }
}
