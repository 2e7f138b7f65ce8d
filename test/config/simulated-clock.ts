import { expect, onTestFinished, vi } from 'vitest';
import { BRIEF_TIMER_MS_MAX, listOpenFiles } from './leftovers.ts';

/** Lets `ms` pass, with every timer and the promises that it settles. */
export async function advance(ms: number): Promise<void> {
  await vi.advanceTimersByTimeAsync(ms);
}

/**
 * Stops the clock until the test finishes, and fails the test if a timer or an open file remains. Call this first, so that
 * the check runs after the test's own cleanup.
 */
export function simulateClock(): void {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'performance'] });
  onTestFinished(async () => {
    try {
      await advance(BRIEF_TIMER_MS_MAX);
      expect(vi.getTimerCount(), 'timers left running').toBe(0);
      expect(listOpenFiles(), 'files left open').toEqual([]);
    } finally {
      vi.useRealTimers();
    }
  });
}

/** Enough for the longest load in the tests, which takes one turn per request to the parser. */
const TURNS_MAX = 100;

/** Runs timers and imports until `work` settles. Fails at once if it never would. */
export async function finish<T>(work: Promise<T>): Promise<T> {
  let isSettled = false;
  const markSettled = (): void => void (isSettled = true);
  work.then(markSettled, markSettled);
  await advance(0);
  if (!isSettled) await vi.dynamicImportSettled();
  for (let turns = 0; turns < TURNS_MAX; turns++) {
    if (isSettled) return work;
    await vi.advanceTimersToNextTimerAsync();
  }
  return expect.unreachable('the promise never settles');
}
