import { expect, test } from 'vitest';
import { RestartPolicy } from '../../../src/service/workers/restart-policy.ts';

test('doubles the delay with each exit within a minute, up to 2 s', () => {
  const policy = new RestartPolicy(2);
  const delays = Array.from({ length: 10 }, (_, index) => policy.recordExit(index));
  expect(delays).toEqual([100, 200, 400, 800, 1600, 2000, 2000, 2000, 2000, 2000]);
});

test.each([
  [1, 10],
  [5, 10],
  [6, 12],
  [64, 128],
])('with %i workers, tolerates exactly %i exits per minute', (workers, max) => {
  const policy = new RestartPolicy(workers);
  for (let exits = 0; exits < max; exits += 1) expect(policy.recordExit(1000)).not.toBeNull();
  expect(policy.recordExit(1000)).toBeNull();
  expect(policy.summary).toBe(`${max + 1} workers exited within 60 s`);
});

test.each([
  [59_999, 200],
  [60_000, 100],
])('after an exit %i ms ago, the next delay is %i ms', (agoMs, delayMs) => {
  const policy = new RestartPolicy(2);
  policy.recordExit(5);
  expect(policy.recordExit(5 + agoMs)).toBe(delayMs);
});
