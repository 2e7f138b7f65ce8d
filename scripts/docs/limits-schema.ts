/** Generates config/limits.schema.json, the JSON Schema for editors, from the field table. */
import { FIELD_TABLE, getDescription } from '../../src/config/schema/field-table.ts';
import type { Field, Level } from '../../src/config/schema/field-types.ts';
import { isRequiredAt, mayBeNull } from '../../src/config/schema/fields.ts';

type Schema = { readonly [keyword: string]: unknown };

const WEIR_ONLY_NOTE =
  ' This is a Weir-only key: envoyproxy/ratelimit rejects a file that contains it.';

/** A text value may be unquoted, and YAML then parses `10` as an integer and `yes` as a boolean. */
const TEXT_TYPES = ['string', 'integer', 'boolean'];

const FIELDS_CONFLICTING_WITH_UNLIMITED = FIELD_TABLE.filter(
  ({ conflictsWithUnlimited }) => conflictsWithUnlimited,
);

/** The constraints on `rate_limit` and on each item of `rate_limits`. */
const LIMIT: Schema = {
  type: ['object', 'null'],
  if: {
    type: 'object',
    properties: { unlimited: { const: true } },
    required: ['unlimited'],
  },
  // oxlint-disable-next-line unicorn/no-thenable -- `then` is a JSON Schema keyword
  then: {
    not: { anyOf: FIELDS_CONFLICTING_WITH_UNLIMITED.map(({ name }) => ({ required: [name] })) },
  },
  else: { required: ['unit'] },
};

/** A level is a kind of YAML map in a limits file. `buildMapSchema` adds the properties to these schemas. */
const LEVELS: Readonly<Record<Exclude<Level, 'root' | 'other'>, Schema>> = {
  descriptor: {
    description: 'A rule that matches one entry of a descriptor.',
    type: 'object',
    not: { required: ['rate_limit', 'rate_limits'] },
  },
  rate_limit: { description: 'Requests per unit of time, or unlimited.', ...LIMIT },
  rate_limits: { description: 'One limit in a rate_limits list.', ...LIMIT },
  replaces: { type: 'object', required: ['name'] },
  on_limit: { type: 'object' },
  concurrent: { type: 'object' },
};

export function buildLimitsSchema(): Schema {
  const definitions = Object.entries(LEVELS).map(([level, levelSchema]) => [
    level,
    { ...levelSchema, ...buildMapSchema(level as Level) },
  ]);
  return {
    $schema: 'http://json-schema.org/draft-07/schema#',
    title: 'Weir limits file',
    description:
      'The limits of one domain. Every file in the limits directory is read, regardless of its name.',
    type: 'object',
    ...buildMapSchema('root'),
    definitions: Object.fromEntries(definitions),
  };
}

function buildMapSchema(level: Level): Schema {
  const fields = FIELD_TABLE.filter((field) => getDescription(field, level) !== undefined);
  const required = fields.flatMap(({ name, isRequired }) => (isRequired ? [name] : []));
  return {
    ...(required.length > 0 && { required }),
    additionalProperties: false,
    properties: Object.fromEntries(
      fields.map((field) => [field.name, buildPropertySchema(field, level)]),
    ),
  };
}

function buildPropertySchema(field: Field, level: Level): Schema {
  const description = `${getDescription(field, level)}${field.isWeirOnly ? WEIR_ONLY_NOTE : ''}`;
  return { description, ...buildTypeSchema(field, level) };
}

function buildTypeSchema(field: Field, level: Level): Schema {
  const { kind, innerLevel, words, min, max } = field;
  const orNull = mayBeNull(field, level) ? ['null'] : [];
  const wordSchema =
    words === undefined ? {} : { pattern: buildCaseInsensitivePattern(words), examples: words };
  switch (kind) {
    case 'text':
      return isRequiredAt(field, level)
        ? { type: TEXT_TYPES, minLength: 1, ...wordSchema }
        : { type: [...TEXT_TYPES, ...orNull], ...wordSchema };
    case 'word':
      return { type: 'string', ...wordSchema };
    case 'flag':
      return { type: ['boolean', ...orNull] };
    case 'number':
      return { type: ['integer', ...orNull], minimum: min, maximum: max };
    case 'list':
      return { type: ['array', ...orNull], items: { $ref: `#/definitions/${innerLevel}` } };
    case 'strings':
      return { type: 'array', minItems: 1, items: { type: TEXT_TYPES, minLength: 1 } };
    case 'names':
      return {
        type: ['object', ...orNull],
        additionalProperties: { type: [...TEXT_TYPES, 'null'] },
      };
    case 'map':
      return { $ref: `#/definitions/${innerLevel}` };
    case 'free':
      return { type: ['object', ...orNull] };
  }
}

/** JSON Schema patterns have no case-insensitive flag. */
function buildCaseInsensitivePattern(words: readonly string[]): string {
  return `^(${words.map((word) => word.replaceAll(/[a-z]/g, toCaseInsensitiveClass)).join('|')})$`;
}

function toCaseInsensitiveClass(letter: string): string {
  return `[${letter.toUpperCase()}${letter}]`;
}
