/** Collects one file's problems, up to PROBLEMS_MAX, and converts their offsets to lines and columns. */
import type { LineCounter } from 'yaml';
import { PROBLEMS_MAX, type Problem, type Severity, type Stage } from './problem.ts';

/** The keys and list indexes that lead from the file's root to a node. */
export type Path = readonly (string | number)[];

/** Returns a path such as `descriptors[3].rate_limit.unit`, or '' for the root. */
export function formatPath(path: Path): string {
  let text = '';
  for (const step of path) {
    if (typeof step === 'number') text += `[${step}]`;
    else text += text === '' ? step : `.${step}`;
  }
  return text;
}

export interface Finding {
  readonly offset: number;
  readonly path: Path;
  readonly message: string;
  /** envoyproxy/ratelimit's message, if it differs. */
  readonly reference?: string;
}

export class ProblemList {
  readonly #file: string;
  readonly #lines: LineCounter;
  readonly #problems: Problem[] = [];
  readonly #errorPaths = new Set<string>();
  #errorCount = 0;

  constructor(file: string, lines: LineCounter) {
    this.#file = file;
    this.#lines = lines;
  }

  /** In the order they were reported. */
  get problems(): readonly Problem[] {
    return this.#problems;
  }

  get hasErrors(): boolean {
    return this.#errorCount > 0;
  }

  error(finding: Finding, stage: Stage = 'text'): void {
    this.#errorCount++;
    const added = this.#add(finding, 'error', stage);
    if (added !== null) this.#errorPaths.add(added.path);
  }

  warn(finding: Finding): void {
    this.#add(finding, 'warning', 'text');
  }

  hasErrorAt(path: Path): boolean {
    return this.#errorPaths.size > 0 && this.#errorPaths.has(formatPath(path));
  }

  /** Makes `hasErrorAt` true without adding an error. Use it if the cause was reported at another path. */
  suppress(path: Path): void {
    this.#errorPaths.add(formatPath(path));
  }

  toPosition(offset: number): { line: number; column: number } {
    const { line, col } = this.#lines.linePos(offset);
    return { line: Math.max(line, 1), column: Math.max(col, 1) };
  }

  #add(finding: Finding, severity: Severity, stage: Stage): Problem | null {
    if (this.#problems.length >= PROBLEMS_MAX) return null;
    const { offset, path, message, reference = message } = finding;
    const problem: Problem = {
      file: this.#file,
      ...this.toPosition(offset),
      path: formatPath(path),
      message,
      reference,
      severity,
      stage,
    };
    this.#problems.push(problem);
    return problem;
  }
}
