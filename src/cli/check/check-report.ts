/** The output of `weir check`, as text and as JSON. */

import type { EnvoyReport } from '../../check/envoy/check-envoy.ts';
import { type ManifestLimits, SKIPPED_CODE } from '../../config/files/config-maps.ts';
import type { DirectoryContents } from '../../config/files/limits-directory.ts';
import {
  createFileProblem,
  formatProblem,
  isError,
  type Problem,
  sortByPosition,
} from '../../config/problem.ts';
import { formatCount, formatInteger } from '../../core/format-count.ts';
import { type Allowances, LIMITS_CODE } from './allowances.ts';
import { formatRoutes, wrap } from './route-table.ts';

export interface CheckResult {
  readonly contents: DirectoryContents;
  /** Grouped by file. Within a file, they are in the order in which envoyproxy/ratelimit finds them. */
  readonly problems: readonly Problem[];
  /** Excludes the rules in files with errors. */
  readonly ruleCount: number;
  readonly leasedCount: number;
  /** Null without `--tests`. */
  readonly testCount: number | null;
  /** There are no limits files, so a summary would mislead. */
  readonly isEmpty?: boolean;
}

/** Only `problems` can fail the check. */
interface Review extends CheckResult {
  readonly notes: readonly Problem[];
  readonly allowed: readonly Problem[];
  readonly unusedAllowances: readonly string[];
  /** Absent without `--envoy`. */
  readonly routes: EnvoyReport['routes'] | undefined;
}

/** Adds the findings about Envoy, and separates the notes and the accepted findings from the problems. */
export function reviewProblems(
  result: CheckResult,
  report: EnvoyReport | undefined,
  manifests: ManifestLimits,
  allowances: Allowances,
): Review {
  const lists: Record<'problems' | 'notes' | 'allowed', Problem[]> = {
    problems: [],
    notes: [],
    allowed: [],
  };
  for (const problem of result.problems) {
    if (isError(problem)) lists.problems.push(problem);
    else if (problem.code === SKIPPED_CODE) lists.notes.push(problem);
    else {
      const isAllowed = allowances.accepts(LIMITS_CODE, problem.file, []);
      lists[isAllowed ? 'allowed' : 'problems'].push({ ...problem, code: LIMITS_CODE });
    }
  }
  for (const { severity, isAllowed, ...finding } of report?.findings ?? []) {
    const problem = manifests.relocate({ ...createFileProblem(finding.file, ''), ...finding });
    if (severity === 'note') lists.notes.push(problem);
    else lists[isAllowed ? 'allowed' : 'problems'].push({ ...problem, severity });
  }
  return { ...result, ...lists, unusedAllowances: allowances.listUnused(), routes: report?.routes };
}

export function formatResult(review: Review, isQuiet: boolean): string[] {
  const { notes, allowed, problems, routes, unusedAllowances } = review;
  const format = (problem: Problem, label = ''): string[] => {
    if (label !== '')
      return format({ ...problem, severity: 'error', message: `${label}: ${problem.message}` });
    if (routes === undefined) return [formatProblem(problem)];
    return wrap(formatProblem(problem) + (problem.code ? ` [${problem.code}]` : ''), '', '    ');
  };
  const findings = [
    ...notes.flatMap((note) => format(note, 'note')),
    ...unusedAllowances.map((text) => `note: --allow ${text} matches no finding`),
    ...sortByPosition(allowed).flatMap((problem) => format(problem, 'allowed')),
    ...sortByPosition(problems).flatMap((problem) => format(problem)),
  ];
  if (isQuiet || review.isEmpty) return findings;
  return [...formatRoutes(routes ?? []), ...findings, formatSummary(review)];
}

function formatSummary(review: Review): string {
  const { contents, problems, allowed, ruleCount, leasedCount, testCount, routes } = review;
  const errors = problems.filter(isError).length;
  const files = formatCount(contents.files.length, 'file');
  const rules = `${formatCount(ruleCount, 'rule')}${leasedCount === 0 ? '' : ` (${formatInteger(leasedCount)} leased)`}`;
  const tests = testCount === null ? '' : `, ${formatCount(testCount, 'test')}`;
  const routeCount = routes === undefined ? '' : `, ${formatCount(routes.length, 'route')}`;
  const accepted = allowed.length === 0 ? '' : `, ${formatInteger(allowed.length)} allowed`;
  return `${files}, ${rules}${tests}${routeCount}: ${formatCount(errors, 'error')}, ${formatCount(problems.length - errors, 'warning')}${accepted}`;
}

function toJsonProblems(problems: readonly Problem[]): object[] {
  return sortByPosition(problems).map(({ file, line, column, path, severity, message, code }) => ({
    file,
    line,
    column,
    path,
    severity,
    message,
    code,
  }));
}

export function toJson(review: Review, isQuiet: boolean): object {
  const { contents, problems, notes, allowed, unusedAllowances, routes } = review;
  const errors = problems.filter(isError).length;
  return {
    files: contents.files.length,
    rules: review.ruleCount,
    leased: review.leasedCount,
    tests: review.testCount,
    errors,
    warnings: problems.length - errors,
    problems: toJsonProblems(problems),
    ...(allowed.length + unusedAllowances.length > 0 && {
      allowed: toJsonProblems(allowed),
      unusedAllowances,
    }),
    ...(!isQuiet && { routes }),
    ...((routes !== undefined || notes.length > 0) && {
      notes: notes.map(({ file, line, column, code, message }) => ({
        file,
        line,
        column,
        code,
        severity: 'note',
        message,
      })),
    }),
  };
}
