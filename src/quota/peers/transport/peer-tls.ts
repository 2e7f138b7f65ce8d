/** TLS between replicas is always mutual. See peer-identities.ts for authorization. */
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import { type ChannelCredentials, credentials } from '@grpc/grpc-js';

/** All fields are PEM-encoded. */
export interface PeerTls {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly ca: Buffer;
}

/** No real host has a name under `.invalid` (RFC 6761). */
const ADDRESS_SUFFIX = '.address.invalid';

export function createClientCredentials(tls: PeerTls | null): ChannelCredentials {
  if (tls === null) return credentials.createInsecure();
  return credentials.createSsl(tls.ca, tls.key, tls.cert, {
    checkServerIdentity: (name, certificate) =>
      checkServerIdentity(decodeTlsName(name), certificate),
  });
}

/**
 * Returns a voter's host for `grpc.ssl_target_name_override`. grpc-js always sends that text as SNI, where Node 26 refuses
 * an IP address. An address therefore travels as a name, which the credentials decode to check the certificate.
 */
export function encodeTlsName(host: string): string {
  return isIP(host) === 0 ? host : host.replaceAll(':', '-') + ADDRESS_SUFFIX;
}

function decodeTlsName(name: string): string {
  return name.endsWith(ADDRESS_SUFFIX)
    ? name.slice(0, -ADDRESS_SUFFIX.length).replaceAll('-', ':')
    : name;
}
