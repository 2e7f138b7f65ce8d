/** An error or warning in a limits file. Problems are returned, not thrown, so that one run can report all of them. */
import { compareText } from '../core/text/compare-text.ts';

/** An error prevents the file from loading. A warning marks a line that has no effect or a surprising one. */
export type Severity = 'error' | 'warning';

/**
 * The validation stage that found a problem. `text` covers syntax, keys and types. `rules` covers the meaning of the
 * descriptors and limits. To match envoyproxy/ratelimit, `text` problems are reported first.
 */
export type Stage = 'text' | 'rules';

export interface Problem {
  /** The path of the file as it was opened, or of the directory if no single file is at fault. */
  readonly file: string;
  /** 1-based, or 0 if the problem has no position. */
  readonly line: number;
  /** 1-based, in UTF-16 code units. 0 if `line` is 0. */
  readonly column: number;
  /** A path such as `descriptors[3].rate_limit.unit`, or '' for the whole file. */
  readonly path: string;
  /** Starts with envoyproxy/ratelimit's wording, if it has one for this problem. */
  readonly message: string;
  /** What `weir check` prints when it imitates envoyproxy/ratelimit's `config_check_cmd`. Empty to print nothing. */
  readonly reference: string;
  readonly severity: Severity;
  readonly stage: Stage;
  /** Only `weir check` reports problems with a code. docs/reference/envoy-check.md lists the codes. */
  readonly code?: string;
}

/** The maximum number of problems reported for one file or one load, which caps log volume and memory. */
export const PROBLEMS_MAX = 1000;

export interface Position {
  /** 1-based. */
  readonly line: number;
  /** 1-based. */
  readonly column: number;
}

/** Formats a problem as `file:line:column path [warning: ]message`. */
export function formatProblem(problem: Problem): string {
  const { file, line, column, path, message, severity } = problem;
  const position = line === 0 ? `${file}:` : `${file}:${line}:${column}`;
  const location = path === '' ? position : `${position} ${path}`;
  return `${location} ${severity === 'warning' ? 'warning: ' : ''}${message}`;
}

/** `reference` is envoyproxy/ratelimit's wording of the error. */
export function createFileProblem(file: string, message: string, reference = message): Problem {
  return {
    file,
    line: 0,
    column: 0,
    path: '',
    message,
    reference,
    severity: 'error',
    stage: 'text',
  };
}

export function isError(problem: Problem): boolean {
  return problem.severity === 'error';
}

export function sortByPosition(problems: readonly Problem[]): Problem[] {
  return [...problems].sort(
    (a, b) => compareText(a.file, b.file) || a.line - b.line || a.column - b.column,
  );
}
