import { expect, test } from 'vitest';
import { MinuteRates, SAMPLE_INTERVAL_MS } from '../../../src/admin/live/minute-rates.ts';

test.each([
  [10, 12, 3],
  [60, 2, 0.5],
  [65, 0, 0],
])('%i s after a burst of 120 requests, the rates are %d and %d', (seconds, requests, rejected) => {
  const rates = new MinuteRates();
  let latest = rates.update({ requests: 1000, rejected: 500, exempt: 7 }, 0);
  for (let now: number = SAMPLE_INTERVAL_MS; now <= 1000 * seconds; now += SAMPLE_INTERVAL_MS)
    latest = rates.update({ requests: 1120, rejected: 530, exempt: 67 }, now);
  expect(latest).toEqual({
    requestsPerSecond: requests,
    refusedPerSecond: rejected,
    exemptPerSecond: requests / 2,
  });
});
