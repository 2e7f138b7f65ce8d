import { describe, expect, test } from 'vitest';
import { CheckedLimits, type KnownFile } from '../../src/config/check-limits.ts';
import { fingerprint } from '../../src/config/files/fingerprint.ts';
import { createFileProblem, formatProblem } from '../../src/config/problem.ts';
import { buildLimitsFile } from './build-limits-file.ts';

type Texts = Readonly<Record<string, string>>;

function check(
  texts: Texts,
  merge: boolean,
  known?: ReadonlyMap<string, KnownFile>,
): CheckedLimits {
  const files = Object.entries(texts).map(([file, text]) => ({ file, text }));
  return new CheckedLimits(files, merge, known);
}

function listProblems(texts: Texts, merge: boolean): string[] {
  const { outcomes } = check(texts, merge);
  return outcomes.flatMap(({ problems }) => problems.map(formatProblem));
}

const formatDuplicate = (file: string, other: string): string =>
  `${file}:1:9 domain duplicate domain 'x' in config file: also defined in ${other}. Remove one file, or merge them with MERGE_DOMAIN_CONFIG=true. Until then, Weir keeps the active rules, or uses only the first valid file at startup`;

describe('two files for one domain', () => {
  const DUPLICATES = {
    a: buildLimitsFile('x', 'k'),
    b: buildLimitsFile('x', 'j'),
    c: buildLimitsFile('y', 'k'),
  };

  test('both get an error, and the first is marked for use at startup', () => {
    expect(listProblems(DUPLICATES, false)).toEqual([
      formatDuplicate('a', 'b'),
      formatDuplicate('b', 'a'),
    ]);
    expect(
      check(DUPLICATES, false).outcomes.map(({ isValid, isFirstDuplicate }) => [
        isValid,
        isFirstDuplicate,
      ]),
    ).toEqual([
      [false, true],
      [false, undefined],
      [true, undefined],
    ]);
  });

  test('are valid when merged', () => {
    expect(listProblems(DUPLICATES, true)).toEqual([]);
  });

  test('conflict even if one has other errors', () => {
    expect(listProblems({ a: 'domain: x\nfoo: 1\n', b: buildLimitsFile('x') }, false)).toEqual([
      formatDuplicate('a', 'b'),
      "a:2:1 foo config error, unknown key 'foo'",
      formatDuplicate('b', 'a'),
    ]);
  });
});

describe('merged files', () => {
  test('must not repeat a descriptor', () => {
    const texts = {
      a: buildLimitsFile('x', 'k=v', 'j'),
      b: buildLimitsFile('x', 'i', 'k=v', 'j'),
      c: buildLimitsFile('y', 'j'),
    };
    expect(listProblems(texts, true)).toEqual([
      "b:4:5 descriptors[1] duplicate descriptor composite key 'x.k_v': already defined in a",
      "b:5:5 descriptors[2] duplicate descriptor composite key 'x.j': already defined in a",
    ]);
  });

  test('may disagree with an invalid file', () => {
    const [invalid, valid] = [buildLimitsFile('x', 'k'), buildLimitsFile('x', 'j')];
    const texts = { a: `charge: all_or_nothing\noops: 1\n${invalid}`, b: `charge: all\n${valid}` };
    expect(check(texts, true).outcomes.map(({ isValid }) => isValid)).toEqual([false, true]);
  });

  test('may use the same key at different levels', () => {
    const nested = 'domain: x\ndescriptors: [{key: a, descriptors: [{key: k, value: v}]}]\n';
    expect(listProblems({ a: nested, b: buildLimitsFile('x', 'k') }, true)).toEqual([]);
  });

  test('may have no descriptors', () => {
    const texts = { a: buildLimitsFile('x'), b: 'domain: x\n', c: buildLimitsFile('x', 'k') };
    expect(listProblems(texts, true)).toEqual([]);
  });
});

test.each([
  [
    'edge.yaml.bak',
    buildLimitsFile('x', 'k'),
    [['edge.yaml'], 'it looks like a backup of edge.yaml'],
  ],
  [
    'edge.yaml.rej',
    '--- a\n+++ b\n@@ -1 +1 @@\n',
    [['edge.yaml'], 'it looks like a backup of edge.yaml'],
  ],
  ['edge.yaml.old', buildLimitsFile('y', 'k'), [['edge.yaml', 'edge.yaml.old'], undefined]],
  ['other.bak', buildLimitsFile('y', 'k'), [['edge.yaml', 'other.bak'], undefined]],
])(
  'ignores %s next to edge.yaml only if it looks like a backup',
  (name, text, [loaded, reason]) => {
    const { outcomes } = check({ 'edge.yaml': buildLimitsFile('x', 'k'), [name]: text }, false);
    const files = outcomes.filter(({ domains }) => domains.length > 0).map(({ file }) => file);
    const [warning] = outcomes.flatMap(({ problems }) => problems);
    expect(outcomes.every(({ isValid }) => isValid)).toBe(true);
    expect([files, warning?.message.replace('file ignored: ', '')]).toEqual([loaded, reason]);
  },
);

describe('files that were valid in the last load', () => {
  const text = buildLimitsFile('x', 'k');
  const known = new Map([['a', { fingerprint: fingerprint(text), domain: 'x' }]]);

  test('are not parsed again if unchanged', () => {
    const renamed = new Map([['a', { fingerprint: fingerprint(text), domain: 'z' }]]);
    const { outcomes } = check({ a: text }, false, renamed);
    expect(outcomes[0]).toMatchObject({ isValid: true, domains: ['z'], problems: [] });
  });

  test('are parsed again if changed', () => {
    expect(check({ a: buildLimitsFile('y') }, false, known).outcomes[0]?.domains).toEqual(['y']);
  });

  test('are rejected if they lose all descriptors without an explicit empty list', () => {
    const rules = new Map([['a', { ...(known.get('a') as KnownFile), hasRules: true }]]);
    const isValid = (content: string): boolean | undefined =>
      check({ a: content }, false, rules).outcomes[0]?.isValid;
    expect(['domain: x\n', 'domain: x\ndescriptors:\n'].map(isValid)).toEqual([false, false]);
    expect(isValid('domain: x\ndescriptors: []\n')).toBe(true);
    expect(check({ a: 'domain: x\n' }, false, known).outcomes[0]?.isValid).toBe(true);
  });

  test('still conflict with other files', () => {
    const { outcomes } = check({ '0': text, a: text }, false, known);
    expect(outcomes[1]?.problems.map(formatProblem)).toEqual([formatDuplicate('a', '0')]);
  });

  test('are parsed on demand', () => {
    expect(check({ a: text }, false, known).parse('a').config?.descriptors).toHaveLength(1);
  });
});

test('reports an unreadable file without a domain', () => {
  const problem = createFileProblem('a', 'gone');
  const { outcomes } = new CheckedLimits([{ file: 'a', problem, partialText: '' }], false);
  expect(outcomes).toEqual([
    {
      file: 'a',
      fingerprint: '',
      domains: [],
      suspectedDomains: [''],
      isValid: false,
      problems: [problem],
    },
  ]);
});

test('gives different texts different fingerprints', () => {
  const texts = [
    '',
    'a',
    'b',
    'ab',
    'ba',
    'requests_per_unit: 1',
    'requests_per_unit: 2',
    '\u0161',
    'a\u0000',
  ];
  expect(new Set(texts.map(fingerprint)).size).toBe(texts.length);
  expect(fingerprint('abc')).toBe(fingerprint('abc'));
});
