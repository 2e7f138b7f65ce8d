/** Generates config/limits.schema.json, the JSON Schema for editors, from the field table. */
import { CONFLICTS, EXEMPTION_CONFLICTS, type Trait } from '../../src/config/schema/conflicts.ts';
import { FIELD_TABLE, getDescription } from '../../src/config/schema/field-table.ts';
import type { Field, Level } from '../../src/config/schema/field-types.ts';
import { formatChoices, isRequiredAt, mayBeNull } from '../../src/config/schema/fields.ts';

type Schema = { readonly [keyword: string]: unknown };

const WEIR_ONLY_NOTE =
  ' This is a Weir-only key: envoyproxy/ratelimit rejects a file that contains it.';

/** A text value may be unquoted, and YAML then parses `10` as an integer and `yes` as a boolean. */
const TEXT_TYPES = ['string', 'integer', 'boolean'];

const ERRORS = CONFLICTS.flatMap(({ trait, others, isIgnored }) =>
  isIgnored ? [] : others.map((other) => [trait, other] as const),
);

/** The constraints on `rate_limit` and on each item of `rate_limits`. */
const LIMIT: Schema = {
  type: ['object', 'null'],
  if: buildTraitSchema({ key: 'unlimited', when: true }),
  else: { required: ['unit'] },
  not: {
    anyOf: ERRORS.filter(([, other]) => !other.isOnDescriptor).map((pair) => ({
      allOf: pair.map(buildTraitSchema),
    })),
  },
};

/** Each schema matches a descriptor whose own keys conflict with one of its limits. */
const DESCRIPTOR_CONFLICTS = ERRORS.filter(([, other]) => other.isOnDescriptor).flatMap(
  ([trait, other]) =>
    [
      buildKeySchema('rate_limit', buildTraitSchema(trait)),
      buildKeySchema('rate_limits', { type: 'array', contains: buildTraitSchema(trait) }),
    ].map((limit) => ({ allOf: [limit, buildTraitSchema(other)] })),
);

const INVALID_EXEMPTION: Schema = {
  ...buildTraitSchema({ key: 'exempt', when: true }),
  anyOf: EXEMPTION_CONFLICTS.map(buildTraitSchema),
};

/** A level is a kind of YAML map in a limits file. `buildMapSchema` adds the properties to these schemas. */
const LEVELS: Readonly<Record<Exclude<Level, 'root' | 'other'>, Schema>> = {
  descriptor: {
    description: 'A rule that matches one entry of a descriptor.',
    type: 'object',
    not: {
      anyOf: [
        { required: ['rate_limit', 'rate_limits'] },
        ...DESCRIPTOR_CONFLICTS,
        INVALID_EXEMPTION,
      ],
    },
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
  const description = `${getDescription(field, level)}${describeConflicts(field)}${field.isWeirOnly ? WEIR_ONLY_NOTE : ''}`;
  return { description, ...buildTypeSchema(field, level) };
}

function describeConflicts({ name }: Field): string {
  const conflict = CONFLICTS.find(({ trait }) => trait.key === name);
  if (conflict === undefined) return '';
  const others = formatChoices(conflict.others.map(({ key, text }) => text ?? key));
  return ` ${conflict.isIgnored ? 'Has no effect' : 'Cannot be combined'} with ${others}.`;
}

function buildTraitSchema({ key, when, isOnDescriptor }: Trait): Schema {
  if (when === undefined) return buildKeySchema(key, {});
  if (when === true) return buildKeySchema(key, { const: true });
  if (typeof when === 'object')
    return buildKeySchema(key, { type: 'string', pattern: buildCaseInsensitivePattern(when) });
  return buildKeySchema(
    key,
    isOnDescriptor ? { type: 'array', minItems: when } : { type: 'integer', minimum: when },
  );
}

/** Matches a map that has the key with a value that matches `value`. */
function buildKeySchema(key: string, value: Schema): Schema {
  return { type: 'object', required: [key], properties: { [key]: value } };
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
