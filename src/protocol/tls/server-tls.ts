/**
 * The TLS configuration of a port: its certificate and key, and optional requirements for client certificates. A client
 * certificate can be required to come from certain CAs and to have a certain subject alternative name (SAN).
 */
import { assertKeyPair, parseCertificates } from './pem.ts';
import { Revocations } from './revocations.ts';

export type TlsVersion = 'TLSv1.2' | 'TLSv1.3';

export interface ServerTls {
  /** PEM, GRPC_SERVER_TLS_CERT. */
  readonly cert: Buffer;
  /** PEM, GRPC_SERVER_TLS_KEY. */
  readonly key: Buffer;
  /** PEM, GRPC_CLIENT_TLS_CACERT. If null, clients need no certificate. */
  readonly clientCa: Buffer | null;
  /** PEM, GRPC_CLIENT_TLS_CRL: the revoked client certificates. */
  readonly clientCrl?: Buffer | null;
  /** GRPC_CLIENT_TLS_SAN: the required subject alternative name. '' accepts any certificate that the CA signed. */
  readonly clientSan: string;
  /** Defaults to TLS 1.2. */
  readonly minVersion?: TlsVersion;
}

/** The UNAUTHENTICATED message for a client whose certificate lacks the required SAN. */
export const SAN_DENIAL =
  'the client certificate does not have the name that GRPC_CLIENT_TLS_SAN requires';

/** Throws an error that names the setting if a PEM file is invalid. */
export function assertValidTls({ cert, key, clientCa, clientCrl = null }: ServerTls): void {
  const keyPairSettings = 'GRPC_SERVER_TLS_CERT or GRPC_SERVER_TLS_KEY';
  assertUsable(keyPairSettings, () => assertKeyPair(cert, key));
  // OpenSSL accepts a CA file without certificates, and then rejects every client.
  if (clientCa !== null) assertUsable('GRPC_CLIENT_TLS_CACERT', () => parseCertificates(clientCa));
  if (clientCrl !== null) assertUsable('GRPC_CLIENT_TLS_CRL', () => new Revocations(clientCrl));
}

function assertUsable(settings: string, validate: () => unknown): void {
  try {
    validate();
  } catch (error) {
    throw new Error(`gRPC: ${settings}: ${(error as Error).message}`, { cause: error });
  }
}

/** A client certificate in the shape that grpc-js reports it. The native server builds the same shape. */
export interface PeerIdentity {
  readonly sslPeerCertificate?: { readonly subjectaltname?: string | undefined };
}

/**
 * Returns true if the client certificate has the name as a DNS, URI, IP or email SAN. Node lists SANs as `DNS:a, URI:b`
 * and quotes values that contain a separator.
 */
export function hasSubjectAltName(peer: PeerIdentity, name: string): boolean {
  const names = peer.sslPeerCertificate?.subjectaltname;
  if (names === undefined) return false;
  for (const entry of names.split(', ')) {
    if (entry.slice(entry.indexOf(':') + 1) === name) return true;
    if (entry.startsWith('DNS:') && matchesHostName(entry.slice('DNS:'.length), name)) return true;
  }
  return false;
}

/**
 * As in Go, case and a trailing dot don't matter. Unlike in Go, a wildcard matches only itself, because a wildcard
 * certificate is usually shared by many services.
 */
function matchesHostName(entry: string, name: string): boolean {
  return entry.toLowerCase() === name.toLowerCase().replace(/\.$/, '');
}
