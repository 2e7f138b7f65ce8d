/**
 * Checks that every key in the field table has an effect, works with anchors and merges, and survives chunked parsing
 * and the transfer between threads. New keys are covered automatically. Add an entry to `VALUES` if no value can be
 * derived.
 */
import { describe, expect, test } from 'vitest';
import { parseInChunks } from '../../../src/config/parse-in-chunks.ts';
import { parseUnchunked } from '../../../src/config/parse-limits.ts';
import { formatProblem } from '../../../src/config/problem.ts';
import { decodeSlice, encodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import { FIELD_TABLE, getDescription } from '../../../src/config/schema/field-table.ts';
import type { Field, Level } from '../../../src/config/schema/field-types.ts';
import type { DescriptorConfig } from '../../../src/core/rules/limits-file.ts';

/** A descriptor template for each level. `@` marks where the key goes. */
const TEMPLATES: Readonly<Partial<Record<Level, string>>> = {
  descriptor: '{key: k, rate_limit: {unit: day, requests_per_unit: 7}, @}',
  rate_limit: '{key: k, value: v, rate_limit: {unit: day, requests_per_unit: 7, @}}',
  on_limit: '{key: k, rate_limit: {unit: day, requests_per_unit: 7}, on_limit: {@}}',
};
/** Templates for keys that require or exclude other keys. */
const KEY_TEMPLATES: Readonly<Record<string, string>> = {
  rate_limits: '{key: k, @}',
  exempt: '{key: k, @}',
  share_threshold: "{key: k, value: 'v*', rate_limit: {unit: day, requests_per_unit: 7}, @}",
  unlimited: '{key: k, rate_limit: {@}}',
  burst: '{key: k, rate_limit: {unit: day, requests_per_unit: 7, algorithm: token_bucket, @}}',
  starts_on: '{key: k, rate_limit: {unit: month, requests_per_unit: 7, @}}',
  timezone: '{key: k, rate_limit: {unit: day, requests_per_unit: 7, calendar: true}, @}',
  week_starts: '{key: k, rate_limit: {unit: week, requests_per_unit: 7, calendar: true}, @}',
};
const VALUES: Readonly<Record<string, string>> = {
  values: '[a, b*]',
  cidr: '[10.0.0.0/8]',
  descriptors: '[{key: j}]',
  rate_limits: '[{unit: day, requests_per_unit: 7}, {unit: hour, requests_per_unit: 1}]',
  concurrent: '{requests: 3, expires: 5m}',
  metadata: '{a: [1, {b: c}]}',
  unit_multiplier: '5',
  algorithm: 'sliding_window',
  replaces: '[{name: other}]',
  on_limit: '{body: later}',
  headers: '{x-a: b}',
  plans: '{business: 5}',
  timezone: 'Europe/Berlin',
  week_starts: 'sunday',
  charge: 'all',
  block_for: '15m',
};
/** Every template already has these keys. */
const BASE_KEYS = new Set(['key', 'rate_limit', 'unit', 'requests_per_unit']);

function getSampleValue({ name, kind, words, min }: Field): string {
  return VALUES[name] ?? words?.[0] ?? (kind === 'flag' ? 'true' : String(min ?? 'text'));
}

/** For each key and level, a descriptor without the key and one with it. */
const KEYS = FIELD_TABLE.filter(({ name }) => !BASE_KEYS.has(name)).flatMap((field) =>
  Object.entries(TEMPLATES)
    .filter(([level]) => getDescription(field, level as Level) !== undefined)
    .map(([level, defaultTemplate]) => {
      const template = KEY_TEMPLATES[field.name] ?? defaultTemplate;
      const withKey = template.replace('@', `${field.name}: ${getSampleValue(field)}`);
      return { name: field.name, level, bare: template.replace(/,? ?@/, ''), withKey };
    }),
);

function parseDescriptors(...items: readonly string[]): readonly DescriptorConfig[] {
  const text = `domain: d\ndescriptors:\n${items.map((item) => `  - ${item}\n`).join('')}`;
  const { config, problems } = parseUnchunked('f', text);
  const errors = problems.filter(({ severity }) => severity === 'error');
  expect(errors.map(formatProblem)).toEqual([]);
  return config?.descriptors ?? [];
}

/** Changes the descriptor's key to avoid duplicates. */
const renameKey = (descriptor: string, key: string): string =>
  descriptor.replace('{key: k', `{key: ${key}`);

describe.each(KEYS)('$name in $level', ({ name, bare, withKey }) => {
  test('has an effect', () => {
    const without = name === 'unlimited' || name === 'rate_limits' ? '{key: k}' : bare;
    expect(parseDescriptors(withKey)).not.toEqual(parseDescriptors(without));
  });

  test('is copied by an anchor and a merge', () => {
    expect(parseDescriptors(`&one ${withKey}`, '{<<: *one, key: other}')).toStrictEqual(
      parseDescriptors(withKey, renameKey(withKey, 'other')),
    );
  });
});

describe('all keys together', () => {
  const items = KEYS.map(({ withKey }, index) => renameKey(withKey, `k${index}`));

  test('are parsed identically in chunks', { tags: 'slow' }, () => {
    const many = Array.from({ length: 300 }, (_, index) => `{key: m${index}}`);
    const lines = [...many, ...items, ...many.map((item) => item.replace('m', 'n'))];
    const text = `domain: d\ndescriptors:\n${lines.map((line) => `  - ${line}\n`).join('')}`;
    const chunked = parseInChunks('f', text);
    expect(chunked).not.toBeNull();
    expect(chunked).toStrictEqual(parseUnchunked('f', text));
  });

  test('survive the transfer from the parser thread', () => {
    const descriptors = parseDescriptors(...items);
    const received = [...decodeSlice(structuredClone(encodeSlice(descriptors)))];
    expect(received).toStrictEqual(descriptors);
  });
});
