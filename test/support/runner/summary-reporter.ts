/**
 * Prints failures and totals but no passing tests, then every retry and the reason for every missing program.
 * `.ci/run` repeats the `RETRIED` lines at the end of its log.
 */
import { DefaultReporter, type TestCase, type TestModule, type TestModuleState } from 'vitest/node';
import { MISSING_PROGRAM } from '../missing-program.ts';

export class SummaryReporter extends DefaultReporter {
  protected override printTestModule(testModule: TestModule): void {
    if (testModule.state() === 'failed') super.printTestModule(testModule);
  }

  protected override printTestCase(moduleState: TestModuleState, test: TestCase): void {
    if (test.result().state === 'failed') super.printTestCase(moduleState, test);
  }

  override onTestRunEnd(...args: Parameters<DefaultReporter['onTestRunEnd']>): void {
    super.onTestRunEnd(...args);
    const tests = args[0].flatMap((testModule) => Array.from(testModule.children.allTests()));
    const skips = new Set(tests.flatMap(describeSkip));
    for (const line of [...skips, ...tests.flatMap(describeRetries)]) this.log(line);
  }
}

function describeSkip(test: TestCase): string[] {
  const isSkipped = test.result().state === 'skipped' && test.name.startsWith(MISSING_PROGRAM);
  return isSkipped ? [`SKIPPED: ${test.name.slice(MISSING_PROGRAM.length)}`] : [];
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
