import { expect, test } from 'vitest';
import { LogThrottle } from '../../src/core/log-throttle.ts';

const SECOND = 1000;
const DAY = 86_400 * SECOND;

test('logs a one-day outage immediately, and then at growing intervals', () => {
  const throttle = new LogThrottle();
  const loggedAt: number[] = [];
  let leftOut = 0;
  for (let now = 0; now < DAY; now += SECOND / 2) {
    const due = throttle.record('away', 'refused', now);
    if (due === null) continue;
    expect(due.elapsedMs).toBe(now);
    loggedAt.push(now / SECOND);
    leftOut += due.leftOut;
  }
  expect(loggedAt.slice(0, 6)).toEqual([0, 10, 30, 70, 150, 310]);
  expect(loggedAt).toHaveLength(32);
  expect(leftOut + loggedAt.length).toBe(2 * (loggedAt.at(-1) ?? 0) + 1);
});

test('logs a new text early, but only a limited number of times', () => {
  const throttle = new LogThrottle();
  throttle.record('a', 'x', 0);
  expect(throttle.record('a', 'y', 500)).toBeNull();
  expect(throttle.record('a', 'y', 1000)).toEqual({ leftOut: 1, elapsedMs: 1000 });
  expect(throttle.record('a', 'x', 2000)).toBeNull();
  let logged = 0;
  for (let i = 3; i < 600; i += 1)
    if (throttle.record('a', `text ${i}`, i * SECOND) !== null) logged += 1;
  expect(logged).toBeLessThan(16);
});

test('starts over after 10 quiet minutes or after forget()', () => {
  const throttle = new LogThrottle();
  const firstLine = { leftOut: 0, elapsedMs: 0 };
  throttle.record('a', 'x', 0);
  throttle.record('b', 'x', 0);
  expect(throttle.record('a', 'x', 5)).toBeNull();
  expect(throttle.record('a', 'x', 600 * SECOND + 5)).toEqual({ leftOut: 1, elapsedMs: 0 });
  throttle.forget((name) => name === 'a');
  expect(throttle.record('a', 'x', 600 * SECOND + 6)).toEqual(firstLine);
});
