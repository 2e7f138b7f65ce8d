import { expect, test } from 'vitest';
import { formatExemptShare } from '../../src/core/exempt-share.ts';

test.each([
  [0, 0, ''],
  [0, 8, ''],
  [1, 8000, ', <1% exempt'],
  [6, 8, ', 75% exempt'],
  [9, 8, ', 100% exempt'],
])('%d exempt calls of %d give %j', (exempt, requests, text) => {
  const replicas = [exempt, 0].map((exemptPerSecond) => ({
    exemptPerSecond,
    requestsPerSecond: requests / 2,
  }));
  expect(formatExemptShare(replicas)).toBe(text);
});
