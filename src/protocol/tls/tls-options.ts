import { constants } from 'node:crypto';
import type { SecureContextOptions } from 'node:tls';
import { ClientCas } from './client-cas.ts';
import { assertValidTls, type ServerTls } from './server-tls.ts';

/** The TLS 1.2 cipher suites with forward secrecy and authenticated encryption, as RFC 9113, 9.2.2 requires. */
const CIPHER_SUITES = [
  'ECDHE-ECDSA-AES128-GCM-SHA256',
  'ECDHE-RSA-AES128-GCM-SHA256',
  'ECDHE-ECDSA-AES256-GCM-SHA384',
  'ECDHE-RSA-AES256-GCM-SHA384',
  'ECDHE-ECDSA-CHACHA20-POLY1305',
  'ECDHE-RSA-CHACHA20-POLY1305',
].join(':');

export interface ServerTlsOptions extends SecureContextOptions {
  readonly requestCert: boolean;
  /** ClientTrust rejects unauthorized clients instead of Node, so that Weir can report who was rejected. */
  readonly rejectUnauthorized: false;
}

/** Throws an error that names the setting if a PEM file is invalid. */
export function buildTlsOptions(tls: ServerTls): ServerTlsOptions {
  assertValidTls(tls);
  const { cert, key, clientCa, minVersion = 'TLSv1.2' } = tls;
  return {
    cert,
    key,
    ...(clientCa === null ? {} : { ca: new ClientCas(clientCa).pem }),
    minVersion,
    ciphers: CIPHER_SUITES,
    // A resumed session has no intermediate certificates, which ClientTrust needs. Node resumes only with tickets.
    secureOptions:
      constants.SSL_OP_NO_RENEGOTIATION | (clientCa === null ? 0 : constants.SSL_OP_NO_TICKET),
    requestCert: clientCa !== null,
    rejectUnauthorized: false,
  };
}
