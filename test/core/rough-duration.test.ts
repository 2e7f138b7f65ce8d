import { expect, test } from 'vitest';
import { formatRoughDuration } from '../../src/core/rough-duration.ts';

test.each([
  [1, '1 s'],
  [119, '119 s'],
  [120, '2 minutes'],
  [7199, '120 minutes'],
  [7200, '2 hours'],
  [172_799, '48 hours'],
  [692_908, '8 days'],
])('formats %d s as %s', (seconds, text) => {
  expect(formatRoughDuration(seconds)).toBe(text);
});
