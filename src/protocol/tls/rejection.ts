/**
 * Describes connections and calls that fail before they reach a handler. Operators need to know about these failures,
 * because Envoy then allows the requests without a rate limit check.
 */
import type { TLSSocket } from 'node:tls';

export type TlsSocket = TLSSocket;

/**
 * Why a TLS client was rejected. These values are metric labels.
 *
 * - `certificate`: the certificate is missing or not trusted.
 * - `name`: the certificate lacks the subject alternative name that GRPC_CLIENT_TLS_SAN requires.
 * - `protocol`: the client did not negotiate HTTP/2.
 * - `handshake`: the handshake failed, perhaps because the client rejected the server's certificate.
 */
export type TlsRejectionCause = 'certificate' | 'name' | 'protocol' | 'handshake';

export interface TlsRejection {
  readonly cause: TlsRejectionCause;
  readonly address: string;
  /** A message for the log. */
  readonly reason: string;
  /** The subject of the peer's certificate (untrusted input), or '' without a certificate. */
  readonly subject: string;
}

/**
 * A failure outside TLS.
 *
 * - `connection`: Weir closed a connection, for example after a protocol error.
 * - `call`: a call failed before it reached a handler.
 * - `goaway`: the peer closed the connection with an error.
 * - `idle`: an idle connection was evicted for a new one.
 */
export interface WireRejection extends Omit<TlsRejection, 'cause'> {
  readonly cause: 'connection' | 'call' | 'goaway' | 'idle';
}

export type TlsRejectionCounts = Record<TlsRejectionCause, number>;

export function createTlsRejectionCounts(): TlsRejectionCounts {
  return { certificate: 0, name: 0, protocol: 0, handshake: 0 };
}

export const NO_HTTP2 =
  'the client did not negotiate HTTP/2 (ALPN h2): in Envoy, set alpn_protocols';

export function createTlsRejection(
  socket: TLSSocket,
  cause: TlsRejectionCause,
  reason: string,
): TlsRejection {
  const subject = socket.getPeerX509Certificate()?.subject ?? '';
  return { cause, address: socket.remoteAddress ?? '', reason, subject };
}

/** Port scans and TCP health checks end handshakes with these errors. */
const DISCONNECT_CODES = new Set(['ECONNRESET', 'EPIPE']);

/** Returns null if the peer simply disconnected. */
export function toHandshakeRejection(
  error: NodeJS.ErrnoException,
  socket: TLSSocket,
): TlsRejection | null {
  // Prefer the error code, because OpenSSL's message contains a memory address that would clutter the log.
  const reason = error.code ?? error.message;
  return DISCONNECT_CODES.has(reason) ? null : createTlsRejection(socket, 'handshake', reason);
}
