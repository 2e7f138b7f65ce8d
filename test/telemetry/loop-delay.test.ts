import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { LoopDelayMonitor } from '../../src/telemetry/loop-delay.ts';
import { expectTiming } from '../support/timing.ts';

let requests = 0;
beforeEach(() => {
  requests = 0;
  // The runtime samples the event loop in real time, so only the poll timer is faked.
  vi.useFakeTimers({ toFake: ['setInterval'] });
});
afterEach(() => vi.useRealTimers());

function startMonitor(): LoopDelayMonitor {
  const monitor = new LoopDelayMonitor(() => requests);
  monitor.start();
  onTestFinished(() => monitor.stop());
  return monitor;
}

test('samples frequently under load and for a minute afterward, otherwise rarely', () => {
  const monitor = startMonitor();
  const getIntervalAfter = (seconds: number): number => {
    vi.advanceTimersByTime(seconds * 1000);
    return monitor.intervalMs;
  };
  expect(getIntervalAfter(5)).toBe(200);
  requests += 499;
  expect(getIntervalAfter(1)).toBe(200);
  requests += 500;
  expect([getIntervalAfter(1), getIntervalAfter(59), getIntervalAfter(1)]).toEqual([10, 10, 200]);
});

test('reports the same delay for a healthy loop at either sampling interval', {
  tags: 'slow',
}, async () => {
  const monitor = startMonitor();
  const readMinimum = async (): Promise<number> => {
    const minimum = await vi.waitUntil(() => new Map(monitor.take()).get('min'), {
      timeout: 60_000,
    });
    return minimum;
  };
  const idle = await readMinimum();
  requests += 500;
  vi.advanceTimersByTime(1000);
  const busy = await readMinimum();
  // Both are near 10 ms. After a late timer, the next interval can be shorter.
  expectTiming(() => {
    for (const seconds of [idle, busy]) {
      expect(seconds).toBeGreaterThan(0.009);
      expect(seconds).toBeLessThan(0.15);
    }
  });
});
