/** Validation and compilation of the `charge` key. */
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { formatRuleLines } from '../../../src/admin/inspect/rule-lines.ts';
import { CheckedLimits } from '../../../src/config/check-limits.ts';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { formatProblem, isError } from '../../../src/config/problem.ts';
import { compileDomain } from '../../../src/config/reload/compile-domain.ts';
import { ParserClient } from '../../../src/config/reload/parse-worker.ts';
import { listProblems } from '../parse-text.ts';
import { buildLimitsFile, compileOptions, createLimitsDirectory } from '../support.ts';

const CHOICES = 'charge must be all or all_or_nothing';

describe('top-level charge', () => {
  test.each([
    ['all', 'all'],
    ['all_or_nothing', 'all_or_nothing'],
    ['ALL', 'all'],
    ['"All_Or_Nothing"', 'all_or_nothing'],
  ])('reads %s as %s', (written, mode) => {
    const text = `domain: d\ncharge: ${written}\n`;
    expect(listProblems(text)).toEqual([]);
    expect(parseLimits('f', text).charge).toEqual({ mode, position: { line: 2, column: 9 } });
  });

  test('is null if omitted', () => {
    expect(parseLimits('f', buildLimitsFile('d', 'k')).charge).toBeNull();
    expect(parseLimits('f', 'domain: d\n\tno yaml').charge).toBeNull();
  });

  test.each([
    ['all-or-nothing', "'all-or-nothing'"],
    ['all or nothing', "'all or nothing'"],
    ['allornothing', "'allornothing'"],
    ['all_or_nothing_', "'all_or_nothing_'"],
    ['nothing', "'nothing'"],
    ['""', "''"],
    ['', 'null'],
    ['true', 'true'],
    ['1', '1'],
    ['[]', 'a list'],
    ['{all: 1}', 'a map'],
  ])('rejects %j with one error at its position', (written, shown) => {
    const text = `domain: d\ncharge: ${written}\n`;
    const errors = listProblems(text).filter((line) => !line.includes("unknown key 'all'"));
    expect(errors).toEqual([`2:9 charge ${CHOICES}, not ${shown}`]);
    const { config, charge, problems } = parseLimits('f', text);
    expect([config, charge]).toEqual([null, null]);
    expect(problems.at(-1)?.reference).toBe(`${CHOICES}, not ${shown}`);
  });

  test('is not set by all_or_nothing in a descriptor', () => {
    const text = `domain: d\ndescriptors:\n  - key: k\n    charge: all_or_nothing\n`;
    expect(listProblems(text)).toEqual([
      expect.stringContaining('4:13 descriptors[0].charge warning: charge has no effect because'),
    ]);
    expect(
      listProblems(`${text}    descriptors: [{ key: a, rate_limit: { unlimited: true } }]`),
    ).toEqual([]);
    expect(parseLimits('f', text).charge).toBeNull();
  });

  test('has the right position in a chunked file', { tags: 'slow' }, () => {
    const many = Array.from({ length: 3000 }, (_, index) => `k=${index}`);
    const text = `${buildLimitsFile('d', ...many)}charge: all_or_nothing\n`;
    const position = { line: 3003, column: 9 };
    expect(parseLimits('f', text).charge).toEqual({ mode: 'all_or_nothing', position });
    expect(parseLimits('f', buildLimitsFile('d', ...many)).charge).toBeNull();
  });
});

describe('charge in merged files', () => {
  const checkMerged = (...charges: string[]): string[] => {
    const files = charges.map((charge, index) => {
      const chargeLine = charge === '' ? '' : `charge: ${charge}\n`;
      return { file: `f${index}`, text: `${chargeLine}${buildLimitsFile('d', `k${index}`)}` };
    });
    const { outcomes } = new CheckedLimits(files, true);
    return outcomes.flatMap(({ problems }) => problems.map(formatProblem));
  };

  test.each([
    [['', 'all_or_nothing', '']],
    [['all_or_nothing', 'all_or_nothing']],
    [['all', '', 'ALL']],
  ])('accepts %j', (charges) => {
    expect(checkMerged(...charges)).toEqual([]);
  });

  test('reports each later file that disagrees with the first', () => {
    const conflict = (file: string, first: string): string =>
      `${file}:1:9 charge charge must be the same in all files of a domain: ${first}`;
    expect(checkMerged('all', 'all_or_nothing')).toEqual([conflict('f1', 'f0 sets all')]);
    expect(checkMerged('', 'all_or_nothing', 'all', 'all_or_nothing', 'all')).toEqual([
      conflict('f2', 'f1 sets all_or_nothing'),
      conflict('f4', 'f1 sets all_or_nothing'),
    ]);
  });
});

/** Shared by all tests, because starting the thread takes longer than a load. */
const worker = new ParserClient();
afterAll(() => worker.close());

/** Loads the files through the parser thread and compiles them as one domain. */
async function compileFiles(files: Readonly<Record<string, string>>) {
  const path = createLimitsDirectory(files);
  const source = { kind: 'directory', directory: { path, ignoreDotFiles: false } } as const;
  const { outcomes } = await worker.check({ source, merge: true, known: new Map() });
  worker.endLoad();
  const problems = outcomes.flatMap((outcome) => outcome.problems);
  expect(problems.filter(isError)).toEqual([]);
  const slices = worker.streamDescriptors(Object.keys(files).map((name) => join(path, name)));
  return compileDomain('d', slices, compileOptions);
}

describe('a compiled domain', () => {
  const ALL_OR_NOTHING = 'domain: d\ncharge: all_or_nothing\n';

  test.each<[string, Readonly<Record<string, string>>, boolean]>([
    ['its only file', { a: `${ALL_OR_NOTHING}descriptors: [{key: k}]\n` }, true],
    [
      'one of its files',
      { a: buildLimitsFile('d', 'k'), b: `${ALL_OR_NOTHING}descriptors: [{key: j}]` },
      true,
    ],
    ['a file without descriptors', { a: ALL_OR_NOTHING, b: buildLimitsFile('d', 'k', 'j') }, true],
    ['files without any descriptor', { a: ALL_OR_NOTHING, b: buildLimitsFile('d') }, true],
    ['a file without charge', { a: buildLimitsFile('d', 'k') }, false],
    ['an empty file without charge', { a: buildLimitsFile('d') }, false],
    ['a file with charge: all', { a: `charge: all\n${buildLimitsFile('d', 'k')}` }, false],
  ])('applies all_or_nothing according to %s', async (_name, files, expected) => {
    const { isAllOrNothing } = await compileFiles(files);
    expect(isAllOrNothing).toBe(expected);
  });

  test('requires the keys of all its files, with the strictest on_missing_key', async () => {
    const { requiredKeys } = await compileFiles({
      a: 'domain: d\nrequired_keys: [user, site]\non_missing_key: open\n',
      b: `required_keys: [user]\n${buildLimitsFile('d', 'k')}`,
    });
    expect(requiredKeys).toEqual([
      { key: 'user', isOpen: false },
      { key: 'site', isOpen: true },
    ]);
  });

  test('shows charge on each rule in /rlconfig', async () => {
    const rules = await compileFiles({
      a: `${ALL_OR_NOTHING}${buildLimitsFile('d', 'k', 'j').slice(10)}`,
    });
    const set = { version: 1, domains: new Map([['d', rules]]), brokenDomains: new Set<string>() };
    const line = 'unit=HOUR requests_per_unit=1, shadow_mode: false, quota_mode: false';
    expect([...formatRuleLines(set)]).toEqual([
      `d.k: ${line}, charge: all_or_nothing`,
      `d.j: ${line}, charge: all_or_nothing`,
    ]);
  });
});
