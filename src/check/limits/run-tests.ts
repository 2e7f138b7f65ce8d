/** Runs the tests that users write for their limits files, for `weir check DIR --tests DIR`. */

import type { CheckedLimits } from '../../config/check-limits.ts';
import { compileChecked } from '../../config/edits/compile-descriptors.ts';
import type { LimitsFile } from '../../config/files/read-limits-file.ts';
import { isError, type Problem } from '../../config/problem.ts';
import { findClosestName } from '../../core/edit-distance.ts';
import type { Invalid } from '../../core/error-text.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import { listLimitNames } from '../../core/rules/overridden-limits.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { Step } from './step.ts';
import { TestRunner } from './test-runner.ts';
import { createTestProblem, readTests, type TestsFile } from './tests-file.ts';

export interface TestResults {
  readonly count: number;
  readonly problems: readonly Problem[];
}

export function runTests(files: readonly LimitsFile[], limits: CheckedLimits): TestResults {
  const domains = new Map<string, DomainRules | Invalid>();
  let count = 0;
  const problems = files.flatMap((file) => {
    if ('problem' in file) return isError(file.problem) ? [file.problem] : [];
    const tests = readTests(file.file, file.text);
    count += tests.tests.length;
    if (tests.domain === '') return tests.problems;
    const rules = domains.getOrInsertComputed(tests.domain, (name) =>
      compileTestedDomain(name, limits),
    );
    if (!('problem' in rules)) return [...tests.problems, ...runFile(tests, rules)];
    return [...tests.problems, createTestProblem(tests.domainPosition, 'domain', rules.problem)];
  });
  return { count, problems };
}

function compileTestedDomain(domain: string, limits: CheckedLimits): DomainRules | Invalid {
  const files = limits.outcomes.filter(({ domains }) => domains.includes(domain));
  if (files.length === 0) {
    const knownDomains = limits.outcomes.flatMap(({ domains }) => domains);
    return {
      problem: `no limits file has the domain '${domain}'${formatSuggestion(domain, knownDomains)}`,
    };
  }
  if (files.some(({ isValid }) => !isValid))
    return { problem: `tests not run: the limits of domain ${domain} have errors` };
  return compileChecked(
    domain,
    files.map(({ file }) => limits.parse(file)),
  ).rules;
}

function runFile({ domain, tests }: TestsFile, rules: DomainRules): Problem[] {
  const domains = new Map([[domain, rules]]);
  const set: RuleSet = { version: 1, domains, brokenDomains: new Set() };
  const names = new Set(
    rules.rules.flatMap((rule) => [...listLimitNames(rule), formatLimitName(rule)]),
  );
  return tests.flatMap((lines) => {
    const runner = new TestRunner(domain, set);
    for (const { step, result, position, text } of lines) {
      const name = getExpectedLimitName(step);
      if (name !== '' && !names.has(name)) {
        const failure = `${result}: domain ${domain} has no such limit${formatSuggestion(name, names)}`;
        return [createTestProblem(position, text, failure)];
      }
      const failure = runner.run(step);
      if (failure === null) continue;
      // The test stops at its first failure, because later steps depend on it.
      const message =
        step.kind === 'request' ? `expected ${result}; ${failure}` : `${result} ${failure}`;
      return [createTestProblem(position, text, message)];
    }
    return [];
  });
}

/** Returns '' if the step names no limit. */
function getExpectedLimitName(step: Step): string {
  return step.kind === 'request' && 'by' in step.expected ? step.expected.by : '';
}

function formatSuggestion(word: string, names: Iterable<string>): string {
  const suggestion = findClosestName(word, names, (name) => [name]);
  return suggestion === null ? '' : `. Did you mean ${suggestion}?`;
}
