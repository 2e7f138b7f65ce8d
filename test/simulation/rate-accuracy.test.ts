/** Checks the accuracy and the cost of leased rates in fixed cases. Each simulation seed checks two more. */
import { expect, test } from 'vitest';
import { measureRateAccuracy } from './rate-accuracy.ts';

test.each([
  ['above the limit', [180, 34, 11]],
  ['at the limit', [120, 22.5, 7.5]],
  ['below the limit', [96, 18, 6]],
  ['with idle replicas', [225, 0, 0]],
])('serves paced demand %s within 2%, with almost no Raft writes', (_name, demands) => {
  const accuracy = measureRateAccuracy({ limit: 150, demands, isRandom: false, seed: 1 });
  expect(accuracy.steady).toBeGreaterThanOrEqual(0.98);
  expect(accuracy.recovered).toBeGreaterThanOrEqual(0.98);
  expect(accuracy.burstUsed).toBeLessThanOrEqual(15);
  expect(accuracy.commandsPerSecond).toBeLessThan(0.5);
});

test.each([
  ['above', [1200, 225, 75]],
  ['below', [640, 120, 40]],
])('serves random arrivals %s a limit of 1,000/s within 2%', (_name, demands) => {
  const accuracy = measureRateAccuracy({ limit: 1000, demands, isRandom: true, seed: 1 });
  expect(accuracy.steady).toBeGreaterThanOrEqual(0.98);
  expect(accuracy.recovered).toBeGreaterThanOrEqual(0.98);
  expect(accuracy.commandsPerSecond).toBeLessThan(2);
});

test('renews at the regular interval far below the limit', () => {
  const demands = [240, 45, 15];
  const accuracy = measureRateAccuracy({ limit: 2000, demands, isRandom: true, seed: 1 });
  expect(accuracy.requestsPerSecond).toBeLessThan(1.5);
});
