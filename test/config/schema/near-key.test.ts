import { expect, test } from 'vitest';
import { findNearestKey } from '../../../src/config/schema/fields.ts';

test.each([
  ['rate-limits', 'rate_limits'],
  ['rateLimit', 'rate_limit'],
  ['requestsPerUnit', 'requests_per_unit'],
  ['request_per_unit', 'requests_per_unit'],
  ['descriptor', 'descriptors'],
  ['shadow-mode', 'shadow_mode'],
  ['keys', 'key'],
])('corrects %s to %s', (name, key) => {
  expect(findNearestKey(name)).toBe(key);
});

test.each(['foo', 'apiVersion', 'kind', 'data', 'limit', '', 'requests_per_unit'.repeat(100)])(
  'suggests nothing for %j',
  (name) => {
    expect(findNearestKey(name)).toBeNull();
  },
);
