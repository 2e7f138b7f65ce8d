import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { DeadlineTimer } from '../../../src/counters/redis/deadline-timer.ts';

// Keep setImmediate real, because the timer uses it to let sockets be read first.
beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

test.each([
  { timeoutMs: 10, calledMs: 10, untilMs: 10.5 },
  // The slack is capped, or a call that was just sent would expire.
  { timeoutMs: 1, calledMs: 1, untilMs: 1.1 },
])('a deadline in $timeoutMs ms fires after $calledMs ms', async (testCase) => {
  const { timeoutMs, calledMs, untilMs } = testCase;
  const startMs = performance.now();
  const seen = new Promise<number[]>((resolve) => {
    const timer = new DeadlineTimer(
      () => performance.now() - startMs,
      timeoutMs,
      (now) => resolve([performance.now() - startMs, now]),
    );
    timer.arm(timeoutMs);
  });
  vi.advanceTimersByTime(calledMs);
  expect(await seen).toEqual([calledMs, untilMs]);
});
