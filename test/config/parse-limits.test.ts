import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { parseLimits } from '../../src/config/parse-limits.ts';
import { PROBLEMS_MAX } from '../../src/config/problem.ts';
import { ALIASED_NODES_MAX, NESTING_MAX } from '../../src/config/size-limits.ts';
import type { DescriptorConfig } from '../../src/core/rules/limits-file.ts';
import { Unit } from '../../src/core/rules/unit.ts';
import { listProblems, parseDescriptors } from './parse-text.ts';

/** Parses a file that has one descriptor with these fields. */
function parseDescriptor(fields: string): DescriptorConfig {
  const [descriptor] = parseDescriptors(`domain: d\ndescriptors:\n  - {${fields}}\n`);
  return descriptor as DescriptorConfig;
}

const LIMIT = 'rate_limit: {unit: hour, requests_per_unit: 1}';
describe('parsing', () => {
  test('returns the descriptors in pre-order, with their depths', () => {
    const text = `domain: d
descriptors:
  - key: a
    descriptors:
      - key: b
        value: c
        ${LIMIT}
      - key: e
  - key: f
`;
    const list = parseDescriptors(text).map(({ depth, key, value, limit }) => ({
      depth,
      key,
      value,
      isLimited: limit !== null,
    }));
    expect(list).toEqual([
      { depth: 0, key: 'a', value: '', isLimited: false },
      { depth: 1, key: 'b', value: 'c', isLimited: true },
      { depth: 1, key: 'e', value: '', isLimited: false },
      { depth: 0, key: 'f', value: '', isLimited: false },
    ]);
    expect(parseLimits('f', text).domain).toBe('d');
  });

  test('reads every field of a descriptor', () => {
    const fields =
      'key: k, value: v*, shadow_mode: on, quota_mode: yes, detailed_metric: true, ' +
      'value_to_metric: y, share_threshold: True, ' +
      'rate_limit: {unit: Week, requests_per_unit: 4294967295, name: n, replaces: [{name: m}]}';
    expect(parseDescriptor(fields)).toEqual({
      depth: 0,
      key: 'k',
      value: 'v*',
      limit: {
        requestsPerUnit: 4_294_967_295,
        unit: Unit.WEEK,
        unlimited: false,
        name: 'n',
        replaces: ['m'],
      },
      shadowMode: true,
      quotaMode: true,
      detailedMetric: true,
      valueToMetric: true,
      shareThreshold: true,
      metadata: null,
    });
  });

  test('gives an unlimited rule no unit', () => {
    expect(parseDescriptor('key: k, rate_limit: {unlimited: true}').limit).toMatchObject({
      unlimited: true,
      unit: Unit.UNKNOWN,
      requestsPerUnit: 0,
    });
  });

  test.each([
    ['value: 010', '010'],
    ['value: 1_000', '1_000'],
    ['value: on', 'on'],
    ['value: "1.5"', '1.5'],
    ['value: 2026-01-02', '2026-01-02'],
    ['value: ~', ''],
    ['value:', ''],
    ['value: "~"', '~'],
    ['value: !!str 5', '5'],
  ])('keeps strings as written: %s', (field, value) => {
    expect(parseDescriptor(`key: k, ${field}`).value).toBe(value);
  });

  test.each([
    ['0', 0],
    ['4294967295', 4_294_967_295],
    ['010', 8],
    ['0x10', 16],
    ['1_000', 1000],
    ['+5', 5],
  ])('reads numbers as YAML 1.1: %s', (text, requests) => {
    const fields = `key: k, rate_limit: {unit: hour, requests_per_unit: ${text}}`;
    expect(parseDescriptor(fields).limit?.requestsPerUnit).toBe(requests);
  });

  test.each(['descriptors:', 'descriptors: []', 'descriptors: ~', ''])(
    'accepts a domain without descriptors: %s',
    (line) => {
      expect(parseDescriptors(`domain: d\n${line}\n`)).toEqual([]);
    },
  );

  test('treats null flags and limits as omitted', () => {
    expect(parseDescriptor('key: k, shadow_mode: ~, rate_limit: ~, metadata: ~')).toMatchObject({
      shadowMode: false,
      limit: null,
      metadata: null,
    });
  });

  test('keeps metadata as unvalidated JSON', () => {
    const metadata =
      'metadata: {free: [1, {x: z}], 7: 1.5, on: on, big: 18446744073709551615, none: , __proto__: {a: b}}';
    const read = parseDescriptor(`key: k, ${metadata}`).metadata;
    expect(JSON.stringify(read)).toBe(
      '{"7":1.5,"free":[1,{"x":"z"}],"on":true,"big":18446744073709552000,"none":null,"__proto__":{"a":"b"}}',
    );
  });

  test('reads only the first document', () => {
    expect(parseLimits('f', 'domain: a\n---\ndomain: [b\n').config?.domain).toBe('a');
  });

  test('accepts a byte order mark and CRLF line endings', () => {
    expect(parseLimits('f', '\ufeffdomain: a\r\ndescriptors: []\r\n').config?.domain).toBe('a');
  });
});

describe('the domain of invalid YAML', () => {
  test.each([
    ['domain: shop', 'shop'],
    ['domain:shop', 'shop'],
    ['domain:\tshop # ours', 'shop'],
    ["domain: 'my shop'", 'my shop'],
    ['domain: "my shop"', 'my shop'],
    ['domain: shop\r', 'shop'],
    ['# limits\n---\ndomain: shop', 'shop'],
    ['descriptors: {\ndomain: shop', 'shop'],
    ['  domain: shop', null],
    ['subdomain: shop', null],
    ['domain:', null],
    ['domain:\n  shop', null],
    ["domain: ''", null],
    ['domain: # shop', null],
    ['', null],
  ])('%j: %j', (start, domain) => {
    const parsed = parseLimits('f', `- [\n${start}\n`);
    expect(parsed.config).toBeNull();
    expect(parsed.problems.length).toBeGreaterThan(0);
    expect(parsed.domain).toBe(domain);
  });
});

describe('aliases and merge keys', () => {
  test('resolves an alias to the last preceding anchor', () => {
    const text = `domain: d
descriptors:
  - {key: a, rate_limit: &r {unit: hour, requests_per_unit: 1}}
  - {key: b, rate_limit: *r}
  - {key: c, rate_limit: &r {unit: day, requests_per_unit: 2}}
  - {key: e, rate_limit: *r}
`;
    const limits = parseDescriptors(text).map(({ limit }) => limit?.requestsPerUnit);
    expect(limits).toEqual([1, 1, 2, 2]);
  });

  test('lets keys after << override it, and merges rate_limit field by field', () => {
    const text = `domain: d
descriptors:
  - &base
    key: a
    shadow_mode: true
    rate_limit: {unit: hour, requests_per_unit: 1}
  - <<: *base
    key: b
    rate_limit: {requests_per_unit: 7}
  - <<: [{key: c, value: v}, *base]
`;
    const [, second, third] = parseDescriptors(text);
    expect(second).toMatchObject({
      key: 'b',
      shadowMode: true,
      limit: { unit: Unit.HOUR, requestsPerUnit: 7 },
    });
    expect(third).toMatchObject({ key: 'c', value: 'v', shadowMode: true });
  });

  test('warns if << overrides an earlier key', () => {
    const text = 'domain: d\ndescriptors:\n  - key: a\n    value: v\n    <<: {key: b}\n';
    expect(listProblems(text)).toEqual([
      "3:5 descriptors[0].key warning: '<<' overrides the 'key' that precedes it: put '<<' first",
    ]);
    expect(parseLimits('f', text).config?.descriptors[0]?.key).toBe('b');
  });

  test('reports a problem inside a merge where it is written', () => {
    const text = `domain: d
descriptors:
  - {key: a, rate_limit: &r {unit: hour, requests_per_unit: 1}}
  - {key: b, rate_limit: {<<: *r, unit: foo}}
  - <<: {key: c, rate_limit: {unit: bar, requests_per_unit: 1}}
  - {key: e, rate_limit: {<<: [{unit: baz}, *r]}}
`;
    expect(listProblems(text).map((line) => line.replace(/: must.*/, ''))).toEqual([
      "4:41 descriptors[1].rate_limit.unit invalid rate limit unit 'foo'",
      "5:37 descriptors[2].rate_limit.unit invalid rate limit unit 'bar'",
      "6:39 descriptors[3].rate_limit.unit invalid rate limit unit 'baz'",
    ]);
  });

  test.each([
    ['key: *nope', "error loading config file: yaml: unknown anchor 'nope' referenced"],
    [
      'metadata: &m {a: *m}, key: k',
      "error loading config file: yaml: anchor 'm' value contains itself",
    ],
    [
      'key: k, <<: 5',
      'error loading config file: yaml: map merge requires map or sequence of maps as the value',
    ],
  ])('%s', (fields, message) => {
    const problems = listProblems(`domain: d\ndescriptors:\n  - {${fields}}\n`);
    expect(problems[0]).toContain(message);
  });

  test('rejects a map that merges itself', () => {
    const problems = listProblems('domain: d\ndescriptors:\n  - &a\n    key: k\n    <<: *a\n');
    expect(problems[0]).toContain("anchor 'a' value contains itself");
  });
});

describe('size limits', () => {
  test('caps the expansion of nested aliases', { tags: 'slow' }, () => {
    const lines = ['x0: &x0 {a: 1, b: 2, c: 3, d: 4, e: 5, f: 6, g: 7, h: 8, i: 9}'];
    for (let i = 1; i < 9; i++) lines.push(`x${i}: &x${i} [${`*x${i - 1},`.repeat(9)}]`);
    const text = `domain: d\ndescriptors:\n  - key: k\n    metadata:\n${lines
      .map((line) => `      ${line}\n`)
      .join('')}`;
    const problems = listProblems(text);
    expect(problems).toHaveLength(1);
    expect(problems[0]).toContain(
      `document contains excessive aliasing: aliases expand to more than ${ALIASED_NODES_MAX} nodes`,
    );
  });

  const nested = (levels: number): string =>
    `domain: d\ndescriptors:\n  - {key: k, metadata: ${'{a: '.repeat(levels)}1${'}'.repeat(levels)}}\n`;
  /** The descriptors list and the descriptor use two levels. */
  const METADATA_LEVELS_MAX = NESTING_MAX - 2;

  test('accepts the maximum nesting and rejects one more level', () => {
    expect(listProblems(nested(METADATA_LEVELS_MAX))).toEqual([]);
    const problems = listProblems(nested(METADATA_LEVELS_MAX + 1));
    expect(problems).toHaveLength(1);
    const maximum = `${NESTING_MAX} levels of lists and maps`;
    expect(problems[0]).toContain(`nested deeper than ${maximum}`);
    expect(readFileSync('docs/reference/limits.md', 'utf8')).toContain(maximum);
  });

  test('accepts 160 levels of descriptors', () => {
    const text = `domain: d\n${'descriptors: [{key: k, '.repeat(160)}${LIMIT}${'}]'.repeat(160)}\n`;

    expect(parseDescriptors(text)).toHaveLength(160);
  });

  test.each(['[', '{', '- ', '? ', '[{'])(
    'rejects text that only repeats %s',
    { tags: 'slow' },
    (fragment) => {
      expect(listProblems(fragment.repeat(20_000)).length).toBeGreaterThan(0);
    },
  );

  test('caps the number of problems', { tags: 'slow' }, () => {
    const text = `domain: d\ndescriptors:\n${'  - {}\n'.repeat(PROBLEMS_MAX + 5)}`;
    expect(listProblems(text)).toHaveLength(PROBLEMS_MAX);
    expect(parseLimits('f', text).config).toBeNull();
  });
});
