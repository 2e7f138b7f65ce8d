import { expect, test } from 'vitest';
import { parseDuration } from '../../src/core/duration.ts';

const SYNTAX = /^-?(?:[\d.]+ ?(?:ms|s|m|h|d))+$/;

test.each([
  ['5ms', 5],
  ['5m', 300_000],
  ['5 m', 300_000],
  ['1.5s', 1500],
  ['1d2h', 93_600_000],
  ['-1m30s', -90_000],
])('parses %s as %d ms', (text, ms) => {
  expect(parseDuration(text, SYNTAX)).toBe(ms);
});

test("rejects a known unit that the caller's syntax excludes", () => {
  expect(parseDuration('1d', /^\d+[smh]$/)).toBeNull();
});
