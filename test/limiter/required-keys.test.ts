/** `required_keys`: a client cannot bypass a limit by omitting its key. */
import { expect, test } from 'vitest';
import { parseLimits } from '../../src/config/parse-limits.ts';
import { findMissingKey } from '../../src/limiter/required-keys.ts';
import { startAdminReplica } from '../support/admin-replica.ts';

const file = (fields: string) => ({
  'shop.yaml': `domain: shop
${fields}
descriptors:
  - { key: user, rate_limit: { unit: day, requests_per_unit: 2 } }
  - { key: site, rate_limit: { unit: day, requests_per_unit: 100 } }
`,
});

test('rejects and counts a request without a required key', async () => {
  const { check, metrics, weir } = await startAdminReplica({
    files: file('required_keys: [user]'),
  });
  expect([await check('user', 'ann'), await check('site', 'a'), await check('site', 'a')]).toEqual([
    200, 429, 429,
  ]);
  expect(await metrics()).toContain(
    'weir_unmatched_descriptors_total{domain="shop",cause="key"} 2',
  );
  // An override takes precedence.
  await weir('override', 'set', 'shop', '--mode', 'open', '--reason', 'wrong keys');
  expect(await check('site', 'a')).toBe(200);
});

test.each([
  ['on_missing_key: open', 'on_missing_key has no effect without required_keys'],
  [
    'required_keys:\n  - user\n  -',
    'required_keys has an empty entry, which no request can satisfy: remove it',
  ],
])('reports an ineffective or always rejecting setting: %s', (terms, expected) => {
  const text = file(terms)['shop.yaml'];
  expect(parseLimits('f', text).problems.map(({ message }) => message)).toEqual([expected]);
});

test.each([
  ['the first closed key', ['open1', 'closed1', 'closed2'], 'closed1'],
  ['the first open key if none is closed', ['open1', 'open2'], 'open1'],
])('a request that lacks several keys is reported for %s', (_, keys, expected) => {
  const requiredKeys = keys.map((key) => ({ key, isOpen: key.startsWith('open') }));
  const request = { domain: 'd', descriptors: [], hitsAddend: 0 };
  expect(findMissingKey(request, { requiredKeys, onLimit: null })?.key).toBe(expected);
});
