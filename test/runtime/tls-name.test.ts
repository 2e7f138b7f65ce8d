import { expect, test } from 'vitest';
import { encodeTlsName } from '../../src/runtime/tls-name.ts';
import { stubNodeVersion } from '../support/runner/node-version.ts';

test.each([
  ['24.0.0', '10.0.0.1', '10.0.0.1'],
  ['25.0.0', '10.0.0.1', '10.0.0.1.address.invalid'],
  ['26.0.0', 'fd00::1', 'fd00--1.address.invalid'],
  ['26.0.0', 'weir.test', 'weir.test'],
])('on Node %s, the SNI for %s is %s', (version, host, name) => {
  stubNodeVersion(version);
  expect(encodeTlsName(host)).toBe(name);
});
