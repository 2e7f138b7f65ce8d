import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Poller } from '../../src/runtime/poller.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] }));
afterEach(() => void vi.useRealTimers());

test('a second start neither adds a timer nor delays the next run', () => {
  let runs = 0;
  const poller = new Poller(() => (runs += 1));
  poller.start(100);
  vi.advanceTimersByTime(99);
  poller.start(100);
  expect(runs).toBe(0);
  vi.advanceTimersByTime(101);
  expect(runs).toBe(2);
});

test('a task can stop its poller, and the poller can be restarted', () => {
  let runs = 0;
  const poller = new Poller(() => {
    runs += 1;
    poller.stop();
  });
  for (const expected of [1, 2]) {
    poller.start(100);
    expect(poller.isRunning).toBe(true);
    vi.advanceTimersByTime(500);
    expect([runs, poller.isRunning]).toEqual([expected, false]);
  }
});
