import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { LoopStallMonitor } from '../../src/runtime/loop-stall.ts';

let now = 0;
beforeEach(() => {
  now = 1000;
  vi.useFakeTimers();
});
afterEach(() => vi.useRealTimers());

/** Advances the clock with every timer on time. */
function advance(ms: number): void {
  for (let i = 0; i < ms; i += 5) {
    now += 5;
    vi.advanceTimersByTime(5);
  }
}

/** Nine calls at once make the timer fast. */
function startBurst(monitor: LoopStallMonitor): void {
  for (let call = 0; call < 9; call += 1) monitor.onCallStart();
}

test('reports a late tick as a stall to the calls that were in flight', () => {
  const monitor = new LoopStallMonitor(() => now, 20, 100);
  startBurst(monitor);
  advance(100);
  expect([monitor.wasStalledSince(1000), monitor.stallCount]).toEqual([false, 0]);
  now += 50;
  expect(monitor.wasStalledSince(1100)).toBe(true);
  vi.advanceTimersByTime(10);
  expect([monitor.wasStalledSince(1100), monitor.stallCount]).toEqual([true, 1]);
  advance(100);
  expect(monitor.wasStalledSince(1200)).toBe(false);
  monitor.stop();
  expect(vi.getTimerCount()).toBe(0);
});

test.each([
  [10, [3], true],
  [250, [3], false],
  [250, [3, 4, 3, 5], false],
  [250, [80], true],
  [250, [80, 3, 3], true],
])('a %i ms call with pauses of %j ms counts as stalled: %s', (callMs, pausesMs, expected) => {
  const monitor = new LoopStallMonitor(() => now, 2.5, 250);
  const startedAt = now;
  startBurst(monitor);
  for (const pauseMs of pausesMs) {
    now += pauseMs;
    advance(5);
  }
  advance(startedAt + callMs - now);
  expect(monitor.wasStalledSince(startedAt)).toBe(expected);
  monitor.stop();
});

test('ignores a short delay', () => {
  const monitor = new LoopStallMonitor(() => now, 20, 100);
  startBurst(monitor);
  now += 24;
  vi.advanceTimersByTime(10);
  expect([monitor.wasStalledSince(0), monitor.stallCount]).toEqual([false, 0]);
  monitor.stop();
  monitor.stop();
});

test('stops ticking a second after the last call, and resumes with the next', () => {
  const monitor = new LoopStallMonitor(() => now, 20, 100);
  expect(vi.getTimerCount()).toBe(0);
  monitor.onCallStart();
  advance(1000);
  monitor.onCallStart();
  advance(1195);
  expect(vi.getTimerCount()).toBe(1);
  advance(5);
  expect(vi.getTimerCount()).toBe(0);
  now += 60_000;
  monitor.onCallStart();
  expect(monitor.stallCount).toBe(0);
  now += 250;
  expect([monitor.wasStalledSince(now - 250), monitor.stallCount]).toEqual([true, 1]);
  monitor.stop();
});

test.each([
  [10, 1, 5],
  [200, 1, 5],
  [10, 8, 5],
  [10, 9, 200],
  [200, 2, 5],
  [200, 3, 200],
])('%i times per second, %i calls cause %i ticks per second', (perSecond, calls, ticks) => {
  const readClock = vi.fn(() => now);
  const monitor = new LoopStallMonitor(readClock, 2.5, 250);
  const playSecond = (): void => {
    for (let step = 0; step < perSecond; step += 1) {
      for (let call = 0; call < calls; call += 1) monitor.onCallStart();
      advance(1000 / perSecond);
    }
  };
  playSecond();
  readClock.mockClear();
  playSecond();
  expect(readClock.mock.calls.length - perSecond * calls).toBe(ticks);
  monitor.stop();
});

test('after one missed stall, it sees short stalls during the next 20 calls, however sparse', () => {
  const monitor = new LoopStallMonitor(() => now, 2.5, 250);
  const pauseDuringCall = (): boolean => {
    advance(5000);
    monitor.onCallStart();
    now += 15;
    return monitor.wasStalledSince(now - 15);
  };
  const succeed = (calls: number): void => {
    for (let call = 0; call < calls; call += 1) {
      advance(1000);
      monitor.onCallStart();
    }
  };
  expect([pauseDuringCall(), pauseDuringCall()]).toEqual([false, true]);
  succeed(19);
  expect(pauseDuringCall()).toBe(true);
  succeed(20);
  expect(pauseDuringCall()).toBe(false);
  monitor.stop();
});
