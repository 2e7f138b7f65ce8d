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
