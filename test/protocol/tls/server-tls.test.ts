import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { assertValidTls, hasSubjectAltName } from '../../../src/protocol/tls/server-tls.ts';

describe('matching a subject alternative name', () => {
  it.each([
    ['the first of several', 'DNS:envoy.test, URI:spiffe://a/b', 'envoy.test', true],
    ['the last of several', 'DNS:envoy.test, URI:spiffe://a/b', 'spiffe://a/b', true],
    ['only a substring', 'DNS:envoy.test', 'envoy', false],
    ['inside a quoted value', 'DNS:"x, DNS:envoy.test"', 'envoy.test', false],
    ['in another case', 'DNS:Envoy.test', 'envoy.TEST.', true],
    ['a URI in another case', 'URI:spiffe://a/B', 'spiffe://a/b', false],
    ['only covered by a wildcard', 'DNS:*.mesh.test', 'envoy.mesh.test', false],
    ['the wildcard itself', 'DNS:*.mesh.test', '*.mesh.test', true],
    ['absent', undefined, 'envoy.test', false],
  ])('handles a name that is %s', (_name, names, wanted, isMatch) => {
    const certificate = names === undefined ? {} : { subjectaltname: names };
    expect(hasSubjectAltName({ sslPeerCertificate: certificate }, wanted)).toBe(isMatch);
  });

  it('fails without a certificate', () => {
    expect(hasSubjectAltName({}, 'envoy.test')).toBe(false);
  });
});

describe('invalid TLS files', () => {
  const read = (name: string): Buffer => readFileSync(new URL(name, import.meta.url));
  const cert = read('server.pem');
  const key = read('server.key.pem');
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const rsaKey = Buffer.from(privateKey.export({ type: 'pkcs8', format: 'pem' }));
  const truncate = (pem: Buffer): Buffer => pem.subarray(0, pem.length / 2);
  const garbled = Buffer.from(key.toString().replace(/\n.{20}/, '\n####################'));

  it.each([
    ['a truncated key', cert, truncate(key), 'the key file has a PEM block without an END line'],
    [
      'a truncated certificate',
      truncate(cert),
      key,
      'the certificate file has a PEM block without',
    ],
    [
      'the key of another certificate',
      cert,
      read('envoy.key.pem'),
      'the key does not match the certificate',
    ],
    ['a key of another type', cert, rsaKey, 'the key does not match the certificate'],
    ['swapped files', key, cert, 'the certificate file contains no certificate'],
    ['no key', cert, cert, 'the key file contains no private key'],
    ['a garbled key', cert, garbled, 'the key file contains an invalid private key'],
    [
      'a garbled certificate',
      Buffer.from(cert.toString().replace(/\n.{20}/, '\n####################')),
      key,
      'the certificate file contains an invalid certificate',
    ],
  ])('names the file and the problem for %s', (_name, caseCert, caseKey, text) => {
    const tls = { cert: caseCert, key: caseKey, clientCa: null, clientSan: '' };
    expect(() => assertValidTls(tls)).toThrow(
      `gRPC: GRPC_SERVER_TLS_CERT or GRPC_SERVER_TLS_KEY: ${text}`,
    );
  });
});
