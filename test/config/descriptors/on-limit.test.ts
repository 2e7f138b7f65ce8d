/** Parsing and validation of `on_limit`. */
import { expect, test } from 'vitest';
import { parseLimits } from '../../../src/config/parse-limits.ts';

const BARE = '{key: k, ';
const LIMITED = '{key: k, rate_limit: {unit: hour, requests_per_unit: 1}, ';

function read(onLimit: string, descriptor = LIMITED) {
  const text = `domain: d\ndescriptors: [${descriptor}on_limit: ${onLimit}}]\n`;
  const { problems, config } = parseLimits('f', text);
  return {
    parsed: config?.descriptors[0]?.onLimit,
    problems: problems.map(({ message }) => message),
  };
}

test('lowercases header names and keeps values as written', () => {
  expect(read('{headers: {X-Plan: free, x-n: 010}, body: "Too many: ü"}').parsed).toEqual({
    headers: [
      { key: 'x-plan', value: 'free' },
      { key: 'x-n', value: '010' },
    ],
    body: 'Too many: ü',
  });
});

test.each([
  ['{headers: {"a b": x}}', "invalid header name 'a b'"],
  ['{headers: {":status": 200}}', "invalid header name ':status'"],
  [
    '{headers: {Content-Length: 1}}',
    'Content-Length is set by the proxy and cannot be overridden: remove it',
  ],
  ['{headers: {x: "a\\r\\nb: c"}}', 'x must be a single line of printable ASCII'],
  ['{headers: {x: ü}}', 'x must be a single line of printable ASCII'],
  ['{headers: {x: [1]}}', 'x must be a string, not a list'],
  ['{headers: {x: a, X: b}}', 'duplicate header X: header names are case-insensitive'],
  [
    '{problem: true, headers: {Content-Type: text/html}}',
    'content-type conflicts with problem: true, which sets that header. Remove one of them',
  ],
  ['{headers: x}', "headers must be a map of strings, not 'x'"],
  [
    '{body: "a\\nb"}',
    'body cannot contain line breaks or control characters: to wrap long text, use the YAML block style >-',
  ],
  [
    '{body: "a\\0b"}',
    'body cannot contain line breaks or control characters: to wrap long text, use the YAML block style >-',
  ],
  [
    `{headers: {x: a}, body: ${'b'.repeat(8191)}}`,
    'on_limit is 8193 bytes, but the maximum is 8192: shorten it, or link to a page with the details',
  ],
  ['x', "on_limit must be a map, not 'x'"],
])('rejects %s', (onLimit, message) => {
  const { parsed, problems } = read(onLimit);
  expect([parsed, problems]).toEqual([undefined, [message]]);
});

test('inherits each key and each header from the top level separately', () => {
  const text = `domain: d
on_limit: { problem: true, headers: { x-a: top, x-b: '{time}' }, body: Later }
descriptors:
  - { key: plain, rate_limit: { unit: hour, requests_per_unit: 1 } }
  - { key: own, rate_limit: { unit: hour, requests_per_unit: 1 }, on_limit: { headers: { x-a: own } } }
  - { key: page, rate_limit: { unit: hour, requests_per_unit: 1 }, on_limit: { headers: { content-type: text/html } } }
`;
  const { config, problems } = parseLimits('f', text);
  const common = { hasPlaceholders: true, body: 'Later' };
  const xb = { key: 'x-b', value: '{time}' };
  expect([problems, config?.descriptors.map(({ onLimit }) => onLimit)]).toEqual([
    [],
    [
      { ...common, isProblem: true, headers: [{ key: 'x-a', value: 'top' }, xb] },
      { ...common, isProblem: true, headers: [xb, { key: 'x-a', value: 'own' }] },
      {
        ...common,
        isProblem: false,
        headers: [{ key: 'x-a', value: 'top' }, xb, { key: 'content-type', value: 'text/html' }],
      },
    ],
  ]);
});

test('warns about a misspelled placeholder', () => {
  expect(read('{body: "Wait {second} s"}').problems).toEqual([
    '{second} is not a placeholder and is sent literally: use {seconds}, {time}, {limit} or {name}',
  ]);
});

test('accepts 8192 bytes', () => {
  expect(read(`{headers: {x: a}, body: ${'b'.repeat(8190)}}`).problems).toEqual([]);
});

test('applies to a list of limits', () => {
  const withList =
    '{key: k, rate_limits: [{unit: hour, requests_per_unit: 1}, {unit: day, requests_per_unit: 2}], ';
  expect(read('{body: a}', withList)).toEqual({ parsed: { headers: [], body: 'a' }, problems: [] });
});

test('warns if the descriptor has no limit', () => {
  const message = 'on_limit has no effect because the descriptor has no limit';
  expect(read('{body: a}', BARE).problems).toEqual([message]);
});
