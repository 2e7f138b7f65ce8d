import { expect, test } from 'vitest';
import { HangUpDetector } from '../../../src/limiter/usage/hang-ups.ts';

const EARLY = { arrivedMs: 1000, waitedMs: 1, timeoutMs: 20 };

test.each([
  [9.9, 20, true],
  [10, 20, false],
  [Infinity, 20, false],
  [0, 0, false],
])('a cancellation after %d of %d ms is a hang-up: %s', (waitedMs, timeoutMs, isHangUp) => {
  expect(new HangUpDetector(() => false).isHangUp({ ...EARLY, waitedMs, timeoutMs })).toBe(
    isHangUp,
  );
});

test('a call that arrives just after a stall of the process may have timed out', () => {
  const detector = new HangUpDetector((since) => since <= 995);
  expect([1015, 1016].map((arrivedMs) => detector.isHangUp({ ...EARLY, arrivedMs }))).toEqual([
    false,
    true,
  ]);
});

test('a call that arrives just after one that timed out may have been held up with it', () => {
  const detector = new HangUpDetector(() => false);
  detector.isHangUp({ ...EARLY, waitedMs: 500 });
  expect([1099, 1100].map((arrivedMs) => detector.isHangUp({ ...EARLY, arrivedMs }))).toEqual([
    false,
    true,
  ]);
});
