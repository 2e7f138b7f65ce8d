/** Validates YAML against the JSON Schema, as an editor does. */
import { readFileSync } from 'node:fs';
import { Ajv } from 'ajv';
import { describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import schema from '../../../config/limits.schema.json' with { type: 'json' };
import { buildLimitsSchema } from '../../../scripts/docs/limits-schema.ts';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { FIELD_TABLE, getDescription } from '../../../src/config/schema/field-table.ts';
import type { Level } from '../../../src/config/schema/field-types.ts';

const validate = new Ajv({ allErrors: true, allowUnionTypes: true }).compile(schema);
const example = readFileSync(
  new URL('../../../config/limits/example.yaml', import.meta.url),
  'utf8',
);

/** Builds a file with one descriptor. */
const file = (fields: string): string => `domain: d\ndescriptors: [{${fields}}]\n`;

test('the shipped schema matches the field table', () => {
  expect(schema).toEqual(JSON.parse(JSON.stringify(buildLimitsSchema())));
});

describe('the schema and the parser accept the same values for', () => {
  const TEMPLATES: Readonly<Partial<Record<Level, string>>> = {
    root: 'domain: d\n@\n',
    descriptor: file('key: k, @'),
    rate_limit: file('key: k, rate_limit: {@}'),
    on_limit: file('key: k, on_limit: {@}'),
    concurrent: file('key: k, concurrent: {@}'),
  };
  const VALUES = ['x', '-1', '0', '5', '4294967295', '4294967296', 'true', '~', '[]', '[x]', '{}'];
  const TYPES = new Set(['type', 'minimum', 'maximum']);
  const keys = Object.entries(TEMPLATES).flatMap(([level, template]) =>
    FIELD_TABLE.filter((field) => getDescription(field, level as Level) !== undefined).map(
      (field) => ({
        level,
        template,
        ...field,
      }),
    ),
  );

  test.each(keys)('$name in $level', ({ name, kind, words = [], template }) => {
    // A null string is reported as missing, not as a type error.
    const values = kind === 'text' ? VALUES.filter((value) => value !== '~') : VALUES;
    for (const value of [...values, ...words, ...words.map((word) => word.toUpperCase())]) {
      const text = template.replace('@', `${name}: ${value}`);
      validate(parse(text, { uniqueKeys: false }));
      const schemaRejects = (validate.errors ?? []).some(
        ({ instancePath, keyword }) =>
          instancePath.endsWith(`/${name}`) &&
          (TYPES.has(keyword) || (kind === 'word' && keyword === 'pattern')),
      );
      const parserRejects = parseLimits('f', text).problems.some(({ message }) =>
        message.startsWith(`${name} must be `),
      );
      expect([value, parserRejects]).toEqual([value, schemaRejects]);
    }
  });
});

test('the schema and the parser reject the same pairs of keys', { tags: 'slow' }, () => {
  const SAMPLES = [
    'unlimited: true',
    'unlimited: false',
    'quota: Leased',
    'algorithm: token_bucket, burst: 2',
    'algorithm: sliding_window',
    'algorithm: fixed_window',
    'unit_multiplier: 1',
    'unit_multiplier: 2',
    'calendar: true',
    'calendar: false',
    'starts_on: 1',
    'keep_periods: 1',
    'block_for: 1m',
    'plans: {pro: unlimited}',
    'hidden: true',
    'warn_near: true',
    'suggest: true',
  ];
  const PLACES = [
    'rate_limit: {@}',
    'rate_limit: {@}, concurrent: {requests: 1, expires: 1m}',
    'rate_limits: [{@}]',
    'rate_limits: [{@}, {unit: day, requests_per_unit: 1}]',
  ];
  let rejected = 0;
  for (const [index, first] of SAMPLES.entries()) {
    for (const second of SAMPLES.slice(0, index).filter(
      (text) => text.split(':')[0] !== first.split(':')[0],
    )) {
      const rate = second === 'unlimited: true' ? '' : 'unit: month, requests_per_unit: 5, ';
      for (const place of PLACES) {
        const text = file(`key: k, ${place.replace('@', `${rate}${first}, ${second}`)}`);
        const isValid = parseLimits('f', text).config !== null;
        expect(validate(parse(text)), text).toBe(isValid);
        if (!isValid) rejected += 1;
      }
    }
  }
  expect(rejected).toBeGreaterThan(100);
});

describe('the shipped example', () => {
  test('has no errors or warnings in the schema or the parser', () => {
    expect(validate(parse(example))).toBe(true);
    const { problems, config } = parseLimits('example.yaml', example);
    expect(problems).toEqual([]);
    expect(config?.domain).toBe('example');
  });

  test('is still valid with its commented-out rules enabled', () => {
    const uncommented = example.replaceAll(/^ {2}# (?=- key| {2})/gm, '  ');
    expect(uncommented).not.toBe(example);
    expect(validate(parse(uncommented))).toBe(true);
    const { problems, config } = parseLimits('example.yaml', uncommented);
    expect(problems).toEqual([]);
    expect(config?.descriptors.filter(({ limit }) => limit?.isLeased)).toHaveLength(1);
  });

  test('points editors to the schema', () => {
    expect(example.split('\n')[0]).toBe('# yaml-language-server: $schema=../limits.schema.json');
  });
});

describe('the schema', () => {
  test.each([
    'key: k',
    'key: k, value: 10, shadow_mode: true, metadata: {any: [1]}',
    'key: k, rate_limit: {unit: hour, requests_per_unit: 0}',
    'key: k, rate_limit: {unit: HoUr, requests_per_unit: 4294967295, name: n, replaces: [{name: m}]}',
    'key: k, rate_limit: {unlimited: true}',
    'key: k, rate_limit: null, descriptors: null',
    'key: k, rate_limit: {unit: hour, requests_per_unit: 5, quota: leased}',
    'key: k, rate_limit: {unit: second, requests_per_unit: 0, quota: Leased}',
    'key: k, on_store_failure: open, critical: true',
    'key: k, on_store_failure: ClosED, critical: false',
  ])('accepts %s', (fields) => {
    expect(validate(parse(file(fields)))).toBe(true);
  });

  test.each([
    'value: v',
    "key: ''",
    'key: k, ratelimit: {}',
    'key: k, value: 1.5',
    'key: k, unit: hour',
    'key: k, rate_limit: {requests_per_unit: 1}',
    'key: k, rate_limit: {unit: fortnight, requests_per_unit: 1}',
    'key: k, rate_limit: {unit: hour, requests_per_unit: -1}',
    'key: k, rate_limit: {unit: hour, requests_per_unit: 1000000000000001}',
    'key: k, rate_limit: {unit: hour, requests_per_unit: 1.5}',
    'key: k, rate_limit: {unit: hour, unlimited: true}',
    'key: k, rate_limit: {unlimited: true, quota: leased}',
    'key: k, rate_limit: {unit: hour, requests_per_unit: 1, quota: raft}',
    'key: k, rate_limit: {unit: hour, requests_per_unit: 1, quota: ~}',
    'key: k, rate_limit: {unit: hour, quota: 1}',
    'key: k, quota: leased',
    'key: k, rate_limit: {unit: hour, requests_per_unit: 1, replaces: [n]}',
    'key: k, descriptors: {key: j}',
    'key: k, shadow_mode: maybe',
    'key: k, on_store_failure: opne',
    'key: k, on_store_failure: ~',
    'key: k, critical: very',
    'key: k, rate_limit: {unit: hour, on_store_failure: open}',
    'key: k, rate_limit: {unit: hour, critical: true}',
    'key: k, charge: none',
  ])('rejects %s', (fields) => {
    expect(validate(parse(file(fields)))).toBe(false);
  });

  test.each([
    ['on_store_failure: LOCAL', true],
    ['critical: true', true],
    ['on_store_failure: never', false],
    ['critical: 1', false],
    ['charge: all', true],
    ['charge: All_Or_Nothing', true],
    ['charge: all-or-nothing', false],
    ['charge: ~', false],
    ['quota: leased', false],
  ])('validates top-level %s as %j', (line, isValid) => {
    expect(validate(parse(`domain: d\n${line}\n`))).toBe(isValid);
  });
});
