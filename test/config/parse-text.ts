/** Parses the text of a limits file. */
import { expect } from 'vitest';
import { parseLimits } from '../../src/config/parse-limits.ts';
import { formatProblem, isError } from '../../src/config/problem.ts';
import type { DescriptorConfig } from '../../src/core/rules/limits-file.ts';

/** Returns the formatted problems without the file name. */
export function listProblems(text: string): string[] {
  return parseLimits('f', text).problems.map((problem) => formatProblem(problem).slice(2));
}

/** Fails the test if the file has an error. */
export function parseDescriptors(text: string): readonly DescriptorConfig[] {
  const { config, problems } = parseLimits('f', text);
  expect(problems.filter(isError).map(formatProblem)).toEqual([]);
  return config?.descriptors ?? [];
}
