/** Timing assertions, the only assertions whose failure makes a test run again (see `retry` in vitest.config.ts). */
import { expect, onTestFinished } from 'vitest';
import { TimingError } from './runner/timing-error.ts';

/**
 * Marks assertions on latency, duration or throughput, which a stalled machine can violate. Never use it for a count or a
 * decision.
 *
 * A failure is deferred until the test ends, so every other assertion is checked on every attempt. The test is retried only
 * if nothing else failed. Not for `test.concurrent`, where the current test is unknown.
 */
export function expectTiming(assertions: () => void): void {
  try {
    assertions();
  } catch (error) {
    if (!(error instanceof Error) || error.name !== 'AssertionError') throw error;
    onTestFinished(({ task }) => {
      if (task.result?.state !== 'fail') throw new TimingError(error);
    });
  }
}

/** Asserts that a measured duration is below `maxMs`, as a timing assertion. */
export function expectFasterThan(elapsedMs: number, maxMs: number): void {
  expectTiming(() => expect(elapsedMs, 'elapsed ms').toBeLessThan(maxMs));
}

/**
 * Checks a count or an outcome that a stall can legitimately change, as when a timeout expires. A failure is final, unless
 * the test has measured such a stall. The attempt then proves nothing, and fails as a timing assertion.
 */
export function expectUnlessStalled(wasStalled: boolean, assertions: () => void): void {
  if (wasStalled) expectTiming(assertions);
  else assertions();
}
