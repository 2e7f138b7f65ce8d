/** Runs stages one at a time, because several of them take measurements, and prints a summary. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import type { JsonTestResults } from 'vitest/node';
import type { Stage } from './stages.ts';

interface RunOptions {
  /** The working directory of the commands. Reports are written to its `.cache/release`. */
  readonly root: string;
  readonly print: (line: string) => void;
}

interface Result {
  readonly name: string;
  readonly passedTests: number;
  readonly seconds: number;
  /** The stage passed if this list is empty. */
  readonly problems: readonly string[];
}

/** Runs the named stages, or all stages if `names` is empty. Returns the exit code. */
export function runStages(
  stages: Readonly<Record<string, Stage>>,
  names: readonly string[],
  options: RunOptions,
): number {
  const { print } = options;
  const unknown = names.find((name) => !Object.hasOwn(stages, name));
  if (unknown !== undefined) {
    print(`unknown stage '${unknown}': use ${Object.keys(stages).join(', ')}`);
    return 2;
  }
  const results = Object.entries(stages)
    .filter(([name]) => names.length === 0 || names.includes(name))
    .map(([name, stage]) => runStage(name, stage, options));

  print('== summary');
  for (const { name, passedTests, seconds, problems } of results) {
    const status = problems.length === 0 ? 'ok' : 'FAILED';
    print(`${status.padEnd(8)}${name}: ${passedTests} passed in ${seconds} s`);
    for (const problem of problems) print(`          ${problem}`);
  }
  const failed = results.filter(({ problems }) => problems.length > 0).map(({ name }) => name);
  if (failed.length === 0) return 0;
  print(`To rerun the failed stages: npm run test:release -- ${failed.join(' ')}`);
  return 1;
}

function runStage(
  name: string,
  { programs, env = {}, command }: Stage,
  { root, print }: RunOptions,
): Result {
  const variables = Object.entries(env).map((variable) => variable.join('='));
  print(`== ${name}: ${[...variables, command].join(' ')}`);
  const report = `.cache/release/${name}.json`;
  rmSync(join(root, report), { force: true });
  const setup = programs === undefined ? '' : `node scripts/fetch-programs.mjs ${programs} && `;
  const startMs = performance.now();
  const { status, signal, error } = spawnSync(`${setup}${command} --outputFile.json=${report}`, {
    shell: true,
    cwd: root,
    // With CI=true, a program that cannot be fetched fails the stage before its tests start.
    env: { ...process.env, ...env, CI: 'true' },
    stdio: 'inherit',
  });
  const seconds = Math.round((performance.now() - startMs) / 1000);
  const { passedTests, problems } = readReport(join(root, report), root);
  if (status !== 0) problems.push(error?.message ?? `the command exited with ${status ?? signal}`);
  else if (passedTests === 0) problems.push('no test ran');
  return { name, passedTests, seconds, problems };
}

/** Every test that did not pass is a problem, even if it was only skipped. */
function readReport(path: string, root: string): { passedTests: number; problems: string[] } {
  // A command that fails early writes no report.
  if (!existsSync(path)) return { passedTests: 0, problems: [] };
  const { numPassedTests, testResults } = JSON.parse(readFileSync(path, 'utf8')) as JsonTestResults;
  const problems = testResults.flatMap((file) => {
    const name = relative(root, file.name);
    const tests = file.assertionResults.filter(({ status }) => status !== 'passed');
    if (tests.length === 0 && file.status === 'failed') return [`failed: ${name}`];
    return tests.map(({ status, fullName }) => `${status}: ${name}: ${fullName}`);
  });
  return { passedTests: numPassedTests, problems };
}
