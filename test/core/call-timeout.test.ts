import { expect, test } from 'vitest';
import { computeTimeoutMs, toCallTimeout } from '../../src/core/call-timeout.ts';

test.each([
  ['auto', 13, 10],
  ['auto', 20, 10],
  ['auto', 30, 20],
  ['auto', 100, 80],
  ['auto', 1000, 250],
  ['auto', Infinity, 250],
  [15, 20, 15],
  [15, 10_000, 15],
  [5000, Infinity, 5000],
] as const)('%s with %d ms left waits %d ms', (setting, remainingMs, expected) => {
  expect(computeTimeoutMs(toCallTimeout(setting), remainingMs)).toBe(expected);
});
