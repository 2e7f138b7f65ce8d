/** Loads the test certificates. */
import { readFileSync } from 'node:fs';
import type { PeerTls } from '../../../../src/quota/peers/transport/peer-tls.ts';

const TRUSTED_FOLDER = '../../../protocol/tls';

const readPem = (path: string): Buffer => readFileSync(new URL(`${path}.pem`, import.meta.url));

/** `foreign` has the right names but an untrusted CA. `envoy` has the trusted CA but other names. */
export function loadTls(name: string): PeerTls {
  const path = `${name === 'foreign' ? '../tls' : TRUSTED_FOLDER}/${name}`;
  return { cert: readPem(path), key: readPem(`${path}.key`), ca: readPem(`${TRUSTED_FOLDER}/ca`) };
}
