import { connect, createServer, type PeerCertificate, type TLSSocket } from 'node:tls';
import { describe, expect, test } from 'vitest';
import {
  getCertificateNames,
  matchesName,
} from '../../../../src/quota/peers/transport/peer-identities.ts';
import { loadTls } from '../support/peer-tls.ts';

/** Returns the certificate as Node reports it after a real handshake. */
async function fetchCertificate(name: string): Promise<PeerCertificate> {
  const { cert, key, ca } = loadTls(name);
  const server = createServer({ cert, key });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as { port: number };
  const socket = await new Promise<TLSSocket>((resolve) => {
    const opened = connect({ port, host: '127.0.0.1', ca, rejectUnauthorized: false }, () =>
      resolve(opened),
    );
  });
  const certificate = socket.getPeerCertificate();
  socket.destroy();
  server.close();
  return certificate;
}

const certificate = (subjectaltname: string | undefined, CN = 'weir-0'): PeerCertificate =>
  ({ subject: { CN }, subjectaltname }) as unknown as PeerCertificate;

test('returns alternative names of every type, or else the common name', async () => {
  expect(getCertificateNames(await fetchCertificate('envoy'))).toEqual([
    'envoy.test',
    'spiffe://weir.test/envoy',
  ]);
  expect(getCertificateNames(await fetchCertificate('server'))).toEqual(['localhost', '127.0.0.1']);
  expect(getCertificateNames(certificate(undefined, 'Weir-0'))).toEqual(['weir-0']);
  expect(getCertificateNames(certificate('DNS:a, URI:"x://a, DNS:b", DNS:c'))).toEqual([
    'a',
    'x://a, dns:b',
    'c',
  ]);
});

describe('matchesName', () => {
  test.each([
    ['weir-7.weir.example', 'DNS:weir-7.weir.example', true],
    ['weir-7.weir.example', 'DNS:*.weir.example', true],
    ['WEIR-7.weir.example', 'DNS:Weir-7.weir.example', true],
    ['weir-7.weir.example', 'DNS:weir-8.weir.example', false],
    ['{id}.weir.example', 'DNS:weir-7.weir.example', true],
    ['{id}.weir.example', 'DNS:weir-8.weir.example', false],
    ['{id}.weir.example', 'DNS:weir-7.weir.example.org', false],
    ['*.weir.example', 'DNS:weir-8.weir.example', true],
    ['*.weir.example', 'DNS:*.weir.example', true],
    ['*.weir.example', 'DNS:a.b.weir.example', false],
    ['*.weir.example', 'DNS:weir-8.weirxexample', false],
    ['*.weir.example', 'DNS:weir.example', false],
    ['spiffe://prod/ns/weir/sa/*', 'URI:spiffe://prod/ns/weir/sa/replica', true],
    ['spiffe://prod/ns/weir/sa/*', 'URI:spiffe://prod/ns/weir/sa/replica/more', false],
    ['spiffe://prod/{id}', 'URI:spiffe://prod/weir-7', true],
    ['10.0.0.7', 'IP Address:10.0.0.7', true],
  ])('matches %s against %s: %s', (allowedName, names, expected) => {
    expect(matchesName(certificate(names), allowedName, 'weir-7')).toBe(expected);
  });

  test("does not treat the peer's ID as a pattern", () => {
    expect(matchesName(certificate('DNS:weir-8.weir'), '{id}.weir', '*')).toBe(false);
    expect(matchesName(certificate('DNS:weirx8.weir'), '{id}.weir', 'weir.8')).toBe(false);
  });
});
