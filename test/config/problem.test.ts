import { describe, expect, test } from 'vitest';
import {
  createFileProblem,
  formatProblem,
  type Problem,
  sortByPosition,
} from '../../src/config/problem.ts';
import { formatPath } from '../../src/config/problem-list.ts';

const PROBLEM: Problem = {
  file: 'limits.yaml',
  line: 3,
  column: 9,
  path: 'descriptors[0].key',
  message: 'descriptor has empty key',
  reference: 'descriptor has empty key',
  severity: 'error',
  stage: 'rules',
};

describe('problems', () => {
  test.each([
    [PROBLEM, 'limits.yaml:3:9 descriptors[0].key descriptor has empty key'],
    [{ ...PROBLEM, path: '' }, 'limits.yaml:3:9 descriptor has empty key'],
    [
      { ...PROBLEM, severity: 'warning' as const },
      'limits.yaml:3:9 descriptors[0].key warning: descriptor has empty key',
    ],
    [createFileProblem('a/b', 'is gone'), 'a/b: is gone'],
  ])('formats %o', (problem, line) => {
    expect(formatProblem(problem)).toBe(line);
  });

  test('formats paths with keys and indexes', () => {
    expect(formatPath(['descriptors', 3, 'rate_limit', 'replaces', 0, 'name'])).toBe(
      'descriptors[3].rate_limit.replaces[0].name',
    );
    expect(formatPath([])).toBe('');
  });

  test('sorts by file, line and column', () => {
    const positions = [
      ['b', 1, 1],
      ['a', 2, 5],
      ['a', 2, 1],
      ['a', 1, 9],
    ] as const;
    const problems = positions.map(([file, line, column]) => ({ ...PROBLEM, file, line, column }));
    const sorted = sortByPosition(problems).map(({ file, line, column }) => [file, line, column]);
    expect(sorted).toEqual([positions[3], positions[2], positions[1], positions[0]]);
    expect(problems[0]?.file).toBe('b');
  });
});
