import { expect, test } from 'vitest';
import { parseLimits } from '../../../src/config/parse-limits.ts';

function listProblems(...lines: string[]) {
  const text = ['domain: d\ndescriptors:\n  - key: role', ...lines].join('\n    ');
  return parseLimits('d.yaml', text).problems.map(
    ({ line, severity, message }) => `${line} ${severity}: ${message}`,
  );
}

test.each([
  ['rate_limit', '{ unlimited: true }'],
  ['rate_limits', '[{ unit: day, requests_per_unit: 1 }]'],
  ['concurrent', '{ requests: 1, expires: 1m }'],
  ['shadow_mode', 'true'],
  ['quota_mode', 'true'],
])('exempt conflicts with %s, unless it is false', (key, value) => {
  expect(listProblems('exempt: true', `${key}: ${value}`)).toEqual([
    `5 error: ${key} cannot be combined with exempt, because an exempt request is not counted. Remove one of them`,
  ]);
  expect(listProblems('exempt: false', `${key}: ${value}`)).toEqual([]);
});

test('exempt accepts modes that are off', () => {
  expect(listProblems('exempt: true', 'shadow_mode: false', 'quota_mode: false')).toEqual([]);
});

test.each(['value:', "value: ''"])('%s does not exempt everyone', (line) => {
  expect(listProblems(line, 'exempt: true')).toEqual([
    expect.stringMatching(/^4 error: value is empty, so every value would be exempt/),
  ]);
});

test('exempt inside rate_limit gets one error, with the fix', () => {
  expect(listProblems('rate_limit: { exempt: true }')).toEqual([
    "4 error: 'exempt' has no effect here: it belongs in a descriptor. Replace the whole rate_limit with exempt: true",
  ]);
});

test('on_limit has no effect on an exemption', () => {
  expect(listProblems('exempt: true', 'on_limit: { body: sorry }')).toEqual([
    '5 warning: on_limit has no effect because the descriptor has no limit',
  ]);
});
