/** Inheritance, validation and compilation of `on_store_failure` and `critical`. */
import { describe, expect, test } from 'vitest';
import { CheckedLimits } from '../../../src/config/check-limits.ts';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { formatProblem, isError } from '../../../src/config/problem.ts';
import { DomainCompiler } from '../../../src/core/rules/domain-rules.ts';
import type { DescriptorConfig } from '../../../src/core/rules/limits-file.ts';
import { Check } from '../../../src/core/verdict/check.ts';
import { FAILURE_MODES, type FailureMode } from '../../../src/core/verdict/failure-mode.ts';
import { parseDescriptors } from '../parse-text.ts';
import { compileOptions } from '../support.ts';

/** Builds a file with the top-level lines `root` and the nested descriptors `a`, `b` and `c`. */
function buildNestedFile(root: string, ...fields: readonly string[]): string {
  let text = `domain: d\n${root === '' ? '' : `${root}\n`}descriptors:\n`;
  for (const [depth, ownFields] of fields.entries()) {
    const indent = '  '.repeat(2 * depth + 1);
    const key = 'abc'[depth];
    const extraFields = ownFields === '' ? '' : `, ${ownFields}`;
    const children = depth + 1 < fields.length ? `, descriptors: [\n` : '';
    text += `${depth === 0 ? `${indent}- ` : indent}{key: ${key}${extraFields}, ${LIMIT}${children}`;
  }
  return `${text}${'}]'.repeat(fields.length - 1)}}\n`;
}
const LIMIT = 'rate_limit: {unit: hour, requests_per_unit: 1}';

/** Lists each descriptor's failure mode, followed by `!` for `critical: true` or `?` for `critical: false`. */
function summarize(descriptors: Iterable<DescriptorConfig>): string {
  const words = Array.from(descriptors, (descriptor) => {
    const { failureMode, isCritical } = descriptor;
    expect('failureMode' in descriptor).toBe(failureMode !== undefined);
    expect('isCritical' in descriptor).toBe(isCritical !== undefined);
    return `${failureMode ?? '-'}${isCritical === undefined ? '' : isCritical ? '!' : '?'}`;
  });
  return words.join(' ');
}

const INHERITED: readonly (readonly [string, readonly string[], string])[] = [
  ['', ['', '', ''], '- - -'],
  ['on_store_failure: open', ['', '', ''], 'open open open'],
  ['', ['on_store_failure: closed', '', ''], 'closed closed closed'],
  ['', ['', 'on_store_failure: error', ''], '- error error'],
  ['', ['', '', 'on_store_failure: local'], '- - local'],
  ['on_store_failure: open', ['', 'on_store_failure: closed', ''], 'open closed closed'],
  [
    'on_store_failure: open',
    ['on_store_failure: closed', 'on_store_failure: error', 'on_store_failure: local'],
    'closed error local',
  ],
  ['critical: true', ['', '', ''], '-! -! -!'],
  ['critical: true', ['', 'critical: false', ''], '-! -? -?'],
  ['critical: false', ['', 'critical: true', 'critical: false'], '-? -! -?'],
  ['', ['critical: true', '', 'critical: false'], '-! -! -?'],
  ['', ['critical: ~', 'critical: yes', ''], '- -! -!'],
  [
    'on_store_failure: open',
    ['critical: true', 'on_store_failure: closed', 'critical: off'],
    'open! closed! closed?',
  ],
  ['critical: true', ['on_store_failure: error', '', ''], 'error! error! error!'],
];

describe('on_store_failure and critical', () => {
  test.each(INHERITED)(
    'inherits from %j at either end of the file through descriptors %j',
    (root, fields, expected) => {
      const texts = [
        buildNestedFile(root, ...fields),
        `${buildNestedFile('', ...fields)}${root}\n`,
      ];
      expect(texts.map((text) => summarize(parseDescriptors(text)))).toEqual([expected, expected]);
    },
  );

  test.each(
    FAILURE_MODES.flatMap((mode) => [
      [mode, mode],
      [mode.toUpperCase(), mode],
      [`"${mode[0]?.toUpperCase()}${mode.slice(1)}"`, mode],
      [`!!str ${mode}`, mode],
    ]),
  )('reads %s as %s', (written, mode) => {
    expect(summarize(parseDescriptors(buildNestedFile(`on_store_failure: ${written}`, '')))).toBe(
      mode,
    );
    expect(summarize(parseDescriptors(buildNestedFile('', `on_store_failure: ${written}`)))).toBe(
      mode,
    );
  });

  test('does not pass values to siblings', () => {
    const text = `domain: d
descriptors:
  - {key: a, on_store_failure: open, critical: true, descriptors: [{key: b}]}
  - {key: c, descriptors: [{key: b, on_store_failure: closed}, {key: e}]}
`;
    expect(summarize(parseDescriptors(text))).toBe('open! open! - closed -');
  });

  test('records which descriptors set the mode explicitly', () => {
    const text = buildNestedFile(
      'on_store_failure: open',
      '',
      'on_store_failure: open',
      'critical: true',
    );
    expect(parseLimits('f', text).explicitFailureModeIndexes).toEqual([1]);
    expect(parseLimits('f', buildNestedFile('', '')).explicitFailureModeIndexes).toEqual([]);
  });
});

describe('a file without these keys', () => {
  test('has no additional fields', () => {
    expect(
      parseDescriptors('domain: d\ndescriptors: [{key: k, descriptors: [{key: j}]}]\n'),
    ).toStrictEqual(
      ['k', 'j'].map((key, depth) => ({
        depth,
        key,
        value: '',
        limit: null,
        shadowMode: false,
        quotaMode: false,
        detailedMetric: false,
        valueToMetric: false,
        shareThreshold: false,
        metadata: null,
      })),
    );
  });
});

const CHOICES = 'on_store_failure must be local, open, closed or error';

describe('an invalid value', () => {
  test.each([
    ['on_store_failure: opne', `on_store_failure ${CHOICES}, not 'opne'`],
    ['on_store_failure: "open "', `on_store_failure ${CHOICES}, not 'open '`],
    ['on_store_failure: ""', `on_store_failure ${CHOICES}, not ''`],
    ['on_store_failure:', `on_store_failure ${CHOICES}, not null`],
    ['on_store_failure: off', `on_store_failure ${CHOICES}, not false`],
    ['on_store_failure: 5', `on_store_failure ${CHOICES}, not 5`],
    ['on_store_failure: 1.5', `on_store_failure error checking config: ${CHOICES}, not 1.5`],
    ['on_store_failure: []', `on_store_failure ${CHOICES}, not a list`],
    ['on_store_failure: {key: open}', `on_store_failure ${CHOICES}, not a map`],
    ['critical: very', "critical critical must be true or false, not 'very'"],
    ['critical: 1', 'critical critical must be true or false, not 1'],
    ['critical: "true"', "critical critical must be true or false, not 'true': remove the quotes"],
  ])('reports %s once, at its position', (line, problem) => {
    const column = line.indexOf(':') + (line.includes(' ') ? 3 : 2);
    const errors = (text: string): string[] =>
      parseLimits('f', text)
        .problems.filter(({ severity }) => severity === 'error')
        .map(formatProblem);
    expect(errors(`domain: d\n${line}\n`)).toEqual([`f:2:${column} ${problem}`]);
    expect(errors(`domain: d\ndescriptors:\n  - key: k\n    ${line}\n`)).toEqual([
      `f:4:${column + 4} descriptors[0].${problem}`,
    ]);
  });

  test('is printed by the envoyproxy/ratelimit-compatible check', () => {
    const [problem] = parseLimits('f', 'domain: d\non_store_failure: x\n').problems;
    expect(problem?.reference).toBe(`${CHOICES}, not 'x'`);
  });

  test('prevents the file from loading', () => {
    expect(parseLimits('f', buildNestedFile('on_store_failure: x', '')).config).toBeNull();
    expect(parseLimits('f', buildNestedFile('', 'on_store_failure: x')).config).toBeNull();
  });
});

describe('a misplaced key', () => {
  test.each(['on_store_failure: open', 'critical: true'])('ignores %s with a warning', (line) => {
    const [key] = line.split(':') as [string];
    const text = `domain: d
descriptors:
  - key: k
    rate_limit:
      unit: hour
      requests_per_unit: 1
      ${line}
      replaces:
        - name: n
          ${line}
`;
    const { problems, config } = parseLimits('f', text);
    const warning = `'${key}' has no effect here: it belongs in the top level of the file or a descriptor`;
    expect(problems.map(formatProblem)).toEqual([
      `f:7:7 descriptors[0].rate_limit.${key} warning: ${warning}`,
      `f:10:11 descriptors[0].rate_limit.replaces[0].${key} warning: ${warning}`,
    ]);
    expect(summarize(config?.descriptors ?? [])).toBe('-');
  });
});

/** Top-level keys apply only to their own file, even when files are merged. */
const MERGED = {
  a: 'domain: d\non_store_failure: open\ncritical: true\ndescriptors: [{key: a}, {key: b, on_store_failure: error}]\n',
  b: 'domain: d\ndescriptors: [{key: c}, {key: e, critical: false}]\n',
  c: 'domain: d\ndescriptors: [{key: f}]\non_store_failure: closed\n',
};
const MERGED_SUMMARY = 'open! error! - -? closed';

describe('merged files', () => {
  test('apply top-level keys only to their own descriptors', () => {
    const texts = Object.entries(MERGED).map(([file, text]) => ({ file, text }));
    const checked = new CheckedLimits(texts, true);
    expect(checked.outcomes.flatMap(({ problems }) => problems).filter(isError)).toEqual([]);
    const all = texts.flatMap(({ file }) => checked.parse(file).config?.descriptors ?? []);
    expect(summarize(all)).toBe(MERGED_SUMMARY);
  });
});

describe('a compiled rule', () => {
  test.each<[string, FailureMode, boolean]>([
    [buildNestedFile('', ''), 'local', false],
    [buildNestedFile('on_store_failure: open', ''), 'open', false],
    [
      buildNestedFile('on_store_failure: open', 'on_store_failure: error, critical: true'),
      'error',
      true,
    ],
    [buildNestedFile('critical: true', 'critical: false'), 'local', false],
  ])('from %j has the failure mode %s', (text, failureMode, isCritical) => {
    const compiler = new DomainCompiler('d', compileOptions);
    for (const descriptor of parseDescriptors(text)) compiler.add(descriptor);
    const check = new Check();
    const entries = [{ key: 'a', value: 'v' }];
    const descriptor = { entries, limit: null, hitsAddend: 1, isNegativeHits: false };
    compiler.finish().match(descriptor, check);
    expect(check.limit).toMatchObject({ failureMode, isCritical });
  });
});
