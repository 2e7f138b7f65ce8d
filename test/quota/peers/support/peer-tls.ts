/** Loads the test certificates. */
import type { PeerTls } from '../../../../src/quota/peers/transport/peer-tls.ts';
import { readPem } from '../../../protocol/tls/pems.ts';

/** `foreign` has the right names but an untrusted CA. `envoy` has the trusted CA but other names. */
export function loadTls(name: string): PeerTls {
  const path = name === 'foreign' ? '../../quota/peers/tls/foreign' : name;
  return { cert: readPem(path), key: readPem(`${path}.key`), ca: readPem('ca') };
}
