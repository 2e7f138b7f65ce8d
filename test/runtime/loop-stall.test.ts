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

test('reports a late tick as a stall to the calls that were in flight', () => {
  const monitor = new LoopStallMonitor(() => now, 20, 100);
  monitor.onCallStart();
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
  monitor.onCallStart();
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
  monitor.onCallStart();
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
  advance(1095);
  expect(vi.getTimerCount()).toBe(1);
  advance(5);
  expect(vi.getTimerCount()).toBe(0);
  now += 60_000;
  monitor.onCallStart();
  expect([monitor.wasStalledSince(now), monitor.stallCount]).toEqual([false, 0]);
  now += 50;
  expect(monitor.wasStalledSince(now - 50)).toBe(true);
  monitor.stop();
});
