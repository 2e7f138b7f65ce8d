import { expect, test } from 'vitest';
import { parseLimits } from '../../src/config/parse-limits.ts';

test.each<[string, (string | string[])[], string | null]>([
  ['PATH', ['/api/*', '/api/login*'], "the earlier '/api/*'"],
  [
    'PATH',
    [
      ['/a', '*.png'],
      ['/b', '/img/*/*.png'],
    ],
    "the earlier '*.png'",
  ],
  ['PATH', ['/api/login*', '/api/*', '/api/login', '*/login'], null],
  ['PATH', ['/item/{id}/part/:part'], "use '/item/*/part/*'"],
  ['route', ['/item/{id}'], null],
  ['remote_address', ['2001:0DB8:0:0::7'], "as '2001:db8::7'"],
  ['remote_address', ['192.0.2.9', '2001:0:0:1::1', '::ffff:192.0.2.9', '10.*'], null],
  ['masked_remote_address', ['192.0.2.9'], "as '192.0.2.9/32'"],
  ['masked_remote_address', ['192.0.2.9/24'], "as '192.0.2.0/24'"],
  ['masked_remote_address', ['192.0.2.0/24', '2001:db8::/64', '::/64'], null],
])('%s with %j gives the warning %s', (key, siblings, warning) => {
  const descriptors = siblings.map((value) => ({
    key,
    [Array.isArray(value) ? 'values' : 'value']: value,
  }));
  const { problems } = parseLimits('shop', JSON.stringify({ domain: 'shop', descriptors }));
  expect(problems).toMatchObject(
    warning === null ? [] : [{ severity: 'warning', message: expect.stringContaining(warning) }],
  );
});

test('a wildcard hides nothing under another key or parent', () => {
  const children = ['a', 'b'].map((key) => ({ key, value: '*' }));
  const descriptors = ['x', 'y'].map((value) => ({ key: 'a', value, descriptors: children }));
  expect(parseLimits('shop', JSON.stringify({ domain: 'shop', descriptors })).problems).toEqual([]);
});
