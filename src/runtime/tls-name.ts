/**
 * Lets a grpc-js client verify a server by its IP address. grpc-js always sends the expected name as SNI, where newer
 * versions of Node refuse an IP address. On those versions, Weir encodes the address as a host name, and decodes it to
 * check the certificate.
 */
import { isIP } from 'node:net';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';

/** No real host has a name under `.invalid` (RFC 6761). */
const ADDRESS_SUFFIX = '.address.invalid';
/** Older versions keep sending the address, because a proxy may route by it. */
const REFUSING_NODE_MAJOR_MIN = 25;

/** Returns the value for `grpc.ssl_target_name_override`. The channel's credentials must use `checkTlsName`. */
export function encodeTlsName(host: string): string {
  const nodeMajor = Number.parseInt(process.versions.node, 10);
  if (isIP(host) === 0 || nodeMajor < REFUSING_NODE_MAJOR_MIN) return host;
  return host.replaceAll(':', '-') + ADDRESS_SUFFIX;
}

/** A `checkServerIdentity` function for the names that `encodeTlsName` returns. */
export function checkTlsName(name: string, certificate: PeerCertificate): Error | undefined {
  const host = name.endsWith(ADDRESS_SUFFIX)
    ? name.slice(0, -ADDRESS_SUFFIX.length).replaceAll('-', ':')
    : name;
  return checkServerIdentity(host, certificate);
}
