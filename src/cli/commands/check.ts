/**
 * `weir check`, and its variant that imitates envoyproxy/ratelimit. In this file, "reference" means
 * envoyproxy/ratelimit.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { CheckedLimits } from '../../config/check-limits.ts';
import { CALENDAR_SETTINGS } from '../../config/descriptors/simple-keys.ts';
import {
  type DirectoryContents,
  readLimitsDirectory,
} from '../../config/files/limits-directory.ts';
import { type LimitsFile, readLimitsFile } from '../../config/files/read-limits-file.ts';
import {
  createFileProblem,
  formatProblem,
  isError,
  type Problem,
  sortByPosition,
} from '../../config/problem.ts';
import { DIRECTORY_BYTES_MAX } from '../../config/size-limits.ts';
import type { Unit } from '../../core/rules/unit.ts';
import { Calendar } from '../../core/rules/window.ts';
import { runTests, type TestResults } from '../../limit-tests/run-tests.ts';
import { type Environment, readSettings } from '../../settings/read-settings.ts';
import { defineCommand, type OptionValues } from '../command.ts';
import { COMPATIBILITY_TARGETS, findUnsupportedKeys } from '../compatibility.ts';
import { ExitCode, UsageError } from '../errors.ts';
import { STANDARD_INPUT, withLimitsInput } from '../limits-input.ts';
import { FILE_OPTIONS, JSON_OPTION } from '../options.ts';
import { pluralize, printJson, printLines } from '../output.ts';

const OPTIONS = {
  tests: { value: 'path', help: 'also run the limit tests in this directory or file' },
  for: {
    value: 'release',
    choices: COMPATIBILITY_TARGETS,
    help: 'also report keys that the given release does not support',
  },
  ...FILE_OPTIONS,
} as const;

const EXIT_CODES = {
  0: 'there are no errors, but there may be warnings',
  1: 'a file has errors, or a test failed',
};

export const checkCommand = defineCommand({
  name: 'check',
  summary: 'Validate limits files',
  details:
    'Prints every problem as `file:line:column path message`. Settings that align windows to the calendar, such as ' +
    'USE_CALENDAR_MONTH_RATE_LIMIT, can make a file invalid, so set them as you do for the service.',
  arguments: {
    paths: {
      help: 'one directory, or several files to check together; use - for standard input',
      variadic: true,
    },
  },
  options: { ...OPTIONS, ...JSON_OPTION },
  exitCodes: EXIT_CODES,
  run: ({ paths, json, ...options }, context) =>
    withLimitsInput([...paths, options.tests], context, (input) => {
      const result = checkLimits(paths, options, context.env, input);
      const { contents, testCount } = result;
      if (
        contents.problem === null &&
        contents.files.every(wasSkippedWithWarning) &&
        testCount === null
      ) {
        const problem = createFileProblem(
          paths.join(' '),
          'no limits files found, so nothing is limited',
        );
        const problems = [{ ...problem, severity: 'warning' } as const];
        if (json) printJson(toJson({ ...result, problems }), context.output);
        else printLines(problems.map(formatProblem), context.output);
        return ExitCode.OK;
      }
      if (json) printJson(toJson(result), context.output);
      else printLines(formatResult(result), context.output);
      return result.problems.some(isError) ? ExitCode.FAILED : ExitCode.OK;
    }),
});

function formatResult({
  contents,
  problems,
  ruleCount,
  leasedCount,
  testCount,
}: CheckResult): string[] {
  const errors = problems.filter(isError).length;
  const files = pluralize(contents.files.length, 'file');
  const rules = `${pluralize(ruleCount, 'rule')}${leasedCount === 0 ? '' : ` (${leasedCount} leased)`}`;
  const tests = testCount === null ? '' : `, ${pluralize(testCount, 'test')}`;
  return [
    ...sortByPosition(problems).map(formatProblem),
    `${files}, ${rules}${tests}: ${pluralize(errors, 'error')}, ${pluralize(problems.length - errors, 'warning')}`,
  ];
}

function toJson({ contents, problems, ruleCount, leasedCount, testCount }: CheckResult): object {
  const errors = problems.filter(isError).length;
  return {
    files: contents.files.length,
    rules: ruleCount,
    leased: leasedCount,
    tests: testCount,
    errors,
    warnings: problems.length - errors,
    problems: sortByPosition(problems).map(({ file, line, column, path, severity, message }) => ({
      file,
      line,
      column,
      path,
      severity,
      message,
    })),
  };
}

/** Go's flag syntax: one or two dashes, `-name value` or `-name=value`, and `-name=false` for a boolean. */
const REFERENCE_FLAG = /^--?(config_dir|merge_domain_configs)(?:=(.*))?$/s;

export function isReferenceFlag(arg: string): boolean {
  return REFERENCE_FLAG.test(arg);
}

/**
 * Matches the flags, output and exit codes of envoyproxy/ratelimit's config_check_cmd, so that existing pipelines keep
 * working. Unlike config_check_cmd, this command also lists all problems in Weir's format, and it reports an error
 * instead of panicking.
 */
export const referenceCheckCommand = defineCommand({
  name: 'check',
  summary: 'Run the config check of envoyproxy/ratelimit',
  arguments: { flags: { help: '-config_dir and -merge_domain_configs', variadic: true } },
  exitCodes: EXIT_CODES,
  run({ flags }, { output }) {
    const { directory, mergeDomains } = parseReferenceFlags(flags);
    output.print('checking rate limit configs...');
    output.print(`loading config directory: ${directory}`);
    const options = { mergeDomains, ignoreDotFiles: false, tests: undefined, for: undefined };
    const { contents, problems } = checkLimits([directory], options, {});
    for (const { file } of contents.files) output.print(`opening config file: ${file}`);
    // `problem.reference` is envoyproxy/ratelimit's message for the problem, or empty if there is no such message.
    const errors = problems.filter((problem) => isError(problem) && problem.reference !== '');
    // envoyproxy/ratelimit parses all files before it validates any rules, so a parse error (stage `text`) comes first.
    const first = errors.find(({ stage }) => stage === 'text') ?? errors[0];
    if (first === undefined) {
      output.print('all rate limit configs ok');
      return ExitCode.OK;
    }
    const isReadError = first.line === 0;
    output.print(
      isReadError
        ? first.reference
        : `error loading rate limit configs: ${first.file}: ${first.reference}`,
    );
    const rest = isReadError ? problems.filter((problem) => problem !== first) : problems;
    printLines(sortByPosition(rest).map(formatProblem), output);
    return ExitCode.FAILED;
  },
});

function parseReferenceFlags(flags: readonly string[]): {
  directory: string;
  mergeDomains: boolean;
} {
  const options = { directory: '', mergeDomains: false };
  for (let i = 0; i < flags.length; i++) {
    const [, name, value] = REFERENCE_FLAG.exec(flags[i] as string) ?? [];
    if (name === undefined) {
      throw new UsageError(
        `unexpected argument '${flags[i]}': expected -config_dir or -merge_domain_configs`,
      );
    }
    if (name === 'config_dir') options.directory = value ?? flags[++i] ?? '';
    else options.mergeDomains = value === undefined || /^(1|t|true)$/i.test(value);
  }
  return options;
}

/** `checked` is null if the directory is unreadable. */
export function readLimits(
  paths: readonly string[],
  { mergeDomains, ignoreDotFiles }: OptionValues<typeof FILE_OPTIONS>,
  env: Environment,
  input?: LimitsFile,
): { readonly contents: DirectoryContents; readonly checked: CheckedLimits | null } {
  const contents = readPaths(paths, ignoreDotFiles, input);
  return {
    contents,
    checked:
      contents.problem === null
        ? new CheckedLimits(contents.files, mergeDomains, new Map(), readCalendarUnits(env))
        : null,
  };
}

/** Reads only the calendar settings, so that a problem with another setting does not fail the check. */
function readCalendarUnits(env: Environment): readonly Unit[] {
  const result = readSettings(
    Object.fromEntries(Object.values(CALENDAR_SETTINGS).map((name) => [name, env[name]])),
  );
  if ('problems' in result) throw new UsageError(result.problems.join('; '));
  return new Calendar(result.settings.counters.calendar).calendarUnits;
}

interface CheckResult {
  readonly contents: DirectoryContents;
  /** Grouped by file. Within a file, they are in the order in which envoyproxy/ratelimit finds them. */
  readonly problems: readonly Problem[];
  /** Excludes the rules in files with errors. */
  readonly ruleCount: number;
  readonly leasedCount: number;
  /** Null without `--tests`. */
  readonly testCount: number | null;
}

function checkLimits(
  paths: readonly string[],
  options: OptionValues<typeof OPTIONS>,
  env: Environment,
  input?: LimitsFile,
): CheckResult {
  const { contents, checked } = readLimits(paths, options, env, input);
  if (checked === null) {
    return {
      contents,
      problems: [contents.problem as Problem],
      ruleCount: 0,
      leasedCount: 0,
      testCount: null,
    };
  }
  const problems = checked.outcomes.flatMap((outcome) => outcome.problems);
  const { for: target, tests } = options;
  if (target !== undefined) {
    const readable = contents.files.filter((file) => 'text' in file);
    problems.push(
      ...readable.flatMap(({ file }) => findUnsupportedKeys(target, checked.parse(file))),
    );
  }
  const testRun = tests === undefined ? null : runTestFiles(tests, checked, input);
  problems.push(...(testRun?.problems ?? []));
  const limits = checked.outcomes
    .filter(({ isValid, domains }) => isValid && domains.length > 0)
    .flatMap(({ file }) => checked.parse(file).config?.descriptors ?? [])
    .flatMap(({ limit, additionalLimits = [] }) =>
      limit === null ? [] : [limit, ...additionalLimits],
    );
  const leasedCount = limits.filter(({ isLeased }) => isLeased).length;
  return {
    contents,
    problems,
    ruleCount: limits.length,
    leasedCount,
    testCount: testRun?.count ?? null,
  };
}

function runTestFiles(path: string, limits: CheckedLimits, input?: LimitsFile): TestResults {
  const { files, problem } = readPaths([path], true, input);
  if (problem !== null) return { count: 0, problems: [problem] };
  const run = runTests(files, limits);
  const isEmpty = run.count === 0 && run.problems.length === 0;
  return isEmpty ? { count: 0, problems: [createFileProblem(path, 'no tests found')] } : run;
}

/** `input` is the file that the path `-` stands for. */
function readPaths(
  paths: readonly string[],
  ignoreDotFiles: boolean,
  input?: LimitsFile,
): DirectoryContents {
  const [path = ''] = paths;
  const isInput = (file: string): boolean => input !== undefined && file === STANDARD_INPUT;
  if (paths.length === 1 && !isInput(path) && !tryStat(path)?.isFile()) {
    return readLimitsDirectory({ path: path === '' ? '' : join(path), ignoreDotFiles });
  }
  const files = paths.map((file): LimitsFile => {
    if (isInput(file)) return input as LimitsFile;
    const content = readLimitsFile(file, DIRECTORY_BYTES_MAX).result;
    const message = 'is a directory: pass one directory, or only files. Pass tests with --tests';
    const isDirectory = 'problem' in content && tryStat(file)?.isDirectory();
    return isDirectory ? { ...content, problem: createFileProblem(file, message) } : content;
  });
  return { files, problem: null };
}

function tryStat(path: string) {
  try {
    return statSync(path);
  } catch {
    return null; // The caller then tries to read the path, which reports the cause.
  }
}

function wasSkippedWithWarning(file: LimitsFile): boolean {
  return 'problem' in file && !isError(file.problem);
}
