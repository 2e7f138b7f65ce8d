import { expect, test } from 'vitest';
import { LoginBackoff } from '../../../../src/counters/redis/connection/login-backoff.ts';

test('the wait doubles up to 5 s, concerns one server, and ends with time or a success', () => {
  const backoff = new LoginBackoff();
  const waits = Array.from({ length: 6 }, () => {
    backoff.recordRefusal('a', 100);
    return backoff.getWaitMs('a', 100, 0);
  });
  expect(waits).toEqual([500, 1000, 2000, 4000, 5000, 5000]);
  expect(backoff.getWaitMs('a', 100, 1)).toBe(2500);
  expect([backoff.getWaitMs('b', 100, 0), backoff.getWaitMs('a', 5101, 0)]).toEqual([0, 0]);
  backoff.recordSuccess('a');
  expect(backoff.getWaitMs('a', 100, 0)).toBe(0);
});
