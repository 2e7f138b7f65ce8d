import type { networkInterfaces } from 'node:os';
import { expect, test } from 'vitest';
import { formatContact, parseContact } from '../../../src/counters/siblings/contact.ts';
import { createKey } from '../../../src/counters/siblings/seal.ts';
import { formatOwnContact } from '../../../src/service/stores/own-contact.ts';
import { parseTestSettings } from '../../support/settings.ts';

const CONTACT = { host: '192.0.2.1', port: 8080, isTls: true, worker: 2, key: createKey() };

test.each(['192.0.2.1', '127.0.0.1', '2001:db8::1', '::1'])('a contact can name %s', (host) => {
  const text = formatContact({ ...CONTACT, host });
  expect(text).not.toMatch(/[: @]/);
  expect(parseContact(text)).toEqual({ ...CONTACT, host });
});

test.each([
  ...[
    '169.254.0.1',
    '::ffff:169.254.0.1',
    '::ffff:a9fe:1',
    '0:0:0:0:0:FFFF:A9FE:1',
    'fe80::1',
    'febf::1',
    '::1%lo',
    '224.0.0.1',
    '239.255.255.255',
    'ff02::1',
    '255.255.255.255',
    '0.0.0.0',
    '::',
    '0251.254.0.1',
    '2851995649',
    'cafe.be',
  ].map((host) => ({ host })),
  { port: 0 },
  { port: 65_536 },
  { key: Buffer.alloc(15) },
])('nothing is sent to a contact with %j', (fields) => {
  expect(parseContact(formatContact({ ...CONTACT, ...fields }))).toBeNull();
});

test('a contact of another format version is ignored', () => {
  expect(parseContact(formatContact(CONTACT).replace('1', '2'))).toBeNull();
});

test.each([
  [{}, ['169.254.0.1', '2001:db8::1', '192.0.2.1', '192.0.2.2'], '192.0.2.1'],
  [{ HOST: '::' }, ['fe80::1', '2001:db8::1'], '2001:db8::1'],
  [{}, ['fe80::1'], '127.0.0.1'],
  [{ HOST: '192.0.2.2' }, ['192.0.2.1', '192.0.2.2'], '192.0.2.2'],
  [{ HOST: 'localhost' }, ['192.0.2.1'], expect.stringMatching(/^(?:127\.0\.0\.1|::1)$/)],
  [{ PORT: '0' }, ['192.0.2.1'], undefined],
])('with %j and the addresses %j, a replica publishes %s', async (env, addresses, host) => {
  const eth0 = addresses.map((address) => ({
    address,
    family: address.includes(':') ? 'IPv6' : 'IPv4',
    internal: false,
  }));
  const lo = [{ address: '127.0.0.1', family: 'IPv4', internal: true }];
  const listInterfaces = (() => ({ lo, eth0 })) as unknown as typeof networkInterfaces;
  const text = await formatOwnContact(parseTestSettings(env), CONTACT, listInterfaces);
  expect(parseContact(text)?.host).toEqual(host);
});
