/** Placeholders in `on_limit` are escaped for the content type of the body. */
import { expect, test } from 'vitest';
import type { RateLimitResponse } from '../../src/core/verdict/response.ts';
import { parseTestDescriptors } from '../support/limits-text.ts';
import { createWorld } from './world.ts';

const NAME = `<b>"R&D's" é`;
const AS_MARKUP = '&lt;b&gt;&quot;R&amp;D&#39;s&quot; é';
const AS_JSON = `<b>\\"R&D's\\" é`;

function reject(onLimit: object): RateLimitResponse {
  const limit = { name: NAME, unit: 'day', requests_per_unit: 0 };
  const file = { domain: 'd', descriptors: [{ key: 'k', rate_limit: limit, on_limit: onLimit }] };
  return createWorld(parseTestDescriptors(JSON.stringify(file))).ask('k=a') as RateLimitResponse;
}

test.each([
  ['text/html; charset=utf-8', '<p>{name}</p>', `<p>${AS_MARKUP}</p>`],
  ['TEXT/HTML', '{name} is used up', `${AS_MARKUP} is used up`],
  ['application/problem+xml', '<a b="{name}"/>', `<a b="${AS_MARKUP}"/>`],
  ['Application/JSON', '"{name}"', `"${AS_JSON}"`],
  ['text/plain; note=json', '{name}', NAME],
  [undefined, '<p>{name}</p>', `<p>${AS_MARKUP}</p>`],
  [undefined, '{ "a": "{name}" }', `{ "a": "${AS_JSON}" }`],
  [undefined, '[{"a":"{name}"}]', `[{"a":"${AS_JSON}"}]`],
  [undefined, '{name} is used up', `${NAME} is used up`],
])('content type %s, body %s', (type, body, expected) => {
  expect(reject({ body, headers: { 'Content-Type': type } }).rawBody).toBe(expected);
});

test('a header is percent-encoded', () => {
  expect(reject({ headers: { 'x-by': '{name}' } }).responseHeaders).toEqual([
    { key: 'x-by', value: `<b>"R&D's" %C3%A9` },
  ]);
});
