/** Reads and reloads the PEM files for mTLS between the replicas of the quota group (QUOTA_PEERS). */

import { assertKeyPair, parseCertificates } from '../../protocol/tls/pem.ts';
import type { PeerTls } from '../../quota/peers/transport/peer-tls.ts';
import type { QuotaTlsFiles } from '../../settings/settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { readPem } from './tls-files.ts';
import { TlsReloader } from './tls-reload.ts';

/** Throws if a file is unreadable or invalid, or if the key does not match the certificate. */
export function readPeerTls({ certPath, keyPath, caPath }: QuotaTlsFiles): PeerTls {
  const tls = {
    cert: readPem('QUOTA_TLS_CERT', certPath),
    key: readPem('QUOTA_TLS_KEY', keyPath),
    ca: readPem('QUOTA_TLS_CA', caPath),
  };
  assertPeerTls(tls);
  return tls;
}

/**
 * Returns a function that starts watching the files and returns a stop function. After each change, the watcher calls
 * `renew` with the new contents. If the new files are invalid, it logs an error and keeps the previous ones.
 */
export function watchPeerTls(
  { certPath, keyPath, caPath }: QuotaTlsFiles,
  initial: PeerTls,
  logger: Pick<Logger, 'info' | 'error'>,
): (renew: (tls: PeerTls) => void) => () => void {
  return (renew) => {
    const policy = { clientSan: '', minVersion: 'TLSv1.2' } as const;
    const reload = new TlsReloader({
      port: 'quota peers',
      files: { certPath, keyPath, clientCaPath: caPath, clientCrlPath: null, ...policy },
      initial: { ...initial, clientCa: initial.ca, ...policy },
      apply: ({ cert, key, clientCa }) => {
        const tls = { cert, key, ca: clientCa ?? initial.ca };
        assertPeerTls(tls);
        renew(tls);
      },
      logger,
    });
    reload.start();
    return () => reload.stop();
  };
}

/** Throws an error that names the settings if the PEM data is invalid or mismatched. */
export function assertPeerTls({ cert, key, ca }: PeerTls): void {
  try {
    assertKeyPair(cert, key);
  } catch (error) {
    const variables = 'QUOTA_TLS_CERT, QUOTA_TLS_KEY or QUOTA_TLS_CA';
    throw new Error(`peers: ${variables}: ${(error as Error).message}`, { cause: error });
  }
  // OpenSSL accepts a CA file without certificates, and would then reject every peer.
  try {
    parseCertificates(ca);
  } catch (error) {
    throw new Error(`peers: QUOTA_TLS_CA ${(error as Error).message}`, { cause: error });
  }
}
