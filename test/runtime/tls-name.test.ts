import { expect, test } from 'vitest';
import { encodeTlsName } from '../../src/runtime/tls-name.ts';

test.each([
  ['10.0.0.1', '10.0.0.1.address.invalid'],
  ['fd00::1', 'fd00--1.address.invalid'],
  ['weir.test', 'weir.test'],
])('the SNI for %s is %s', (host, name) => {
  expect(encodeTlsName(host)).toBe(name);
});
