/**
 * Prints progress, failures and totals but no passing tests, then every retry and the reasons for skipped tests.
 * `.ci/run` repeats the `RETRIED` lines at the end of its log.
 */
import {
  DefaultReporter,
  type TestCase,
  type TestModule,
  type TestModuleState,
  type TestSpecification,
} from 'vitest/node';
import { MISSING_PROGRAM } from './missing-program.ts';

/** A 25-minute CI log gets at most 50 progress lines. */
const PROGRESS_INTERVAL_MS = 30_000;

export class SummaryReporter extends DefaultReporter {
  #files = { total: 0, finished: 0, failed: 0 };
  #startedAt = 0;
  #reportedAt = 0;

  override onTestRunStart(specifications: readonly TestSpecification[]): void {
    super.onTestRunStart(specifications);
    this.#files = { total: specifications.length, finished: 0, failed: 0 };
    this.#startedAt = performance.now();
    if (specifications.length > 1) this.#reportProgress();
  }

  override onTestModuleEnd(testModule: TestModule): void {
    super.onTestModuleEnd(testModule);
    this.#files.finished += 1;
    if (testModule.state() === 'failed') this.#files.failed += 1;
    const isDue = performance.now() - this.#reportedAt >= PROGRESS_INTERVAL_MS;
    if (isDue && this.#files.finished < this.#files.total) this.#reportProgress();
  }

  #reportProgress(): void {
    // On a terminal, vitest shows its own live summary.
    if (this.isTTY) return;
    this.#reportedAt = performance.now();
    const { total, finished, failed } = this.#files;
    const seconds = Math.round((this.#reportedAt - this.#startedAt) / 1000);
    const failures = failed > 0 ? `, ${failed} with failures` : '';
    this.log(`${seconds} s: ${finished} of ${total} test files finished${failures}`);
  }

  protected override printTestModule(testModule: TestModule): void {
    if (testModule.state() === 'failed') super.printTestModule(testModule);
  }

  protected override printTestCase(moduleState: TestModuleState, test: TestCase): void {
    if (test.result().state === 'failed') super.printTestCase(moduleState, test);
  }

  override onTestRunEnd(...args: Parameters<DefaultReporter['onTestRunEnd']>): void {
    super.onTestRunEnd(...args);
    const tests = args[0].flatMap((testModule) => Array.from(testModule.children.allTests()));
    // `npm test` does not fetch the programs of the slow tests, so they are not missing.
    const isQuick = this.ctx.config.tagsFilter?.includes('!slow') === true;
    const selected = tests.filter(({ tags }) => !(isQuick && tags.includes('slow')));
    const skips = new Set(selected.flatMap(describeSkip));
    for (const line of [...skips, ...tests.flatMap(describeRetries)]) this.log(line);
  }
}

function describeSkip(test: TestCase): string[] {
  const result = test.result();
  if (result.state !== 'skipped') return [];
  if (test.name.startsWith(MISSING_PROGRAM))
    return [`SKIPPED: ${test.name.slice(MISSING_PROGRAM.length)}`];
  return result.note === undefined ? [] : [`SKIPPED: ${result.note}`];
}

/** Returns one line for each attempt that was followed by another. */
function describeRetries(test: TestCase): string[] {
  const attempts = test.attempts();
  return attempts
    .filter((_, index) => (attempts[index + 1]?.retryIndex ?? 0) > 0)
    .map(({ errors }) => {
      const reason = errors?.at(-1)?.message.split('\n')[0];
      return `RETRIED: ${test.module.relativeModuleId} > ${test.fullName}: ${reason}`;
    });
}
