/**
 * Lets a grpc-js client verify a server by its IP address. grpc-js always sends the expected name as SNI, where Node
 * refuses an IP address. Weir therefore encodes the address as a host name, and decodes it to check the certificate.
 */
import { isIP } from 'node:net';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';

/** No real host has a name under `.invalid` (RFC 6761). */
const ADDRESS_SUFFIX = '.address.invalid';

/** Returns the value for `grpc.ssl_target_name_override`. The channel's credentials must use `checkTlsName`. */
export function encodeTlsName(host: string): string {
  return isIP(host) === 0 ? host : host.replaceAll(':', '-') + ADDRESS_SUFFIX;
}

/** A `checkServerIdentity` function for the names that `encodeTlsName` returns. */
export function checkTlsName(name: string, certificate: PeerCertificate): Error | undefined {
  const host = name.endsWith(ADDRESS_SUFFIX)
    ? name.slice(0, -ADDRESS_SUFFIX.length).replaceAll('-', ':')
    : name;
  return checkServerIdentity(host, certificate);
}
