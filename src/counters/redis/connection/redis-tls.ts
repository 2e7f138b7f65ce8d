/** TLS for Redis and its Sentinels. The PEM files are reread for every connection, so they can be rotated. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContext } from 'node:tls';
import { getDefaultCas, type SystemCaPaths } from './system-cas.ts';

export interface RedisTls {
  /** CAs to trust in addition to those of the system and Node, or null for none. */
  readonly caPath: string | null;
  /** Set both `certPath` and `keyPath`, or neither. */
  readonly certPath: string | null;
  readonly keyPath: string | null;
  /**
   * If true, only the certificate chain is verified. Any certificate from a public CA would then pass, so `caPath`, if
   * set, replaces the default CAs.
   */
  readonly skipsHostnameVerification: boolean;
  readonly system?: SystemCaPaths;
  /**
   * The cluster's seed hosts. A cluster often announces a node by IP address while its certificate names a seed host. A
   * certificate may match the address or a seed host.
   */
  readonly clusterHosts?: readonly string[];
}

/** The options that ioredis passes to `tls.connect`. */
export interface TlsConnectOptions {
  readonly secureContext: SecureContext;
  readonly checkServerIdentity?: () => undefined;
}

/** redis-error-rows.ts classifies this error by its `code`. */
class TlsFilesError extends Error {
  readonly code = 'ERR_TLS_FILES';
}

/** The last context is cached, because parsing 150 CAs blocks the event loop for tens of milliseconds. */
let cached: { readonly key: string; readonly context: SecureContext } | null = null;

/** Throws if a file is unreadable or invalid. The message names the setting, the path and the reason. */
export function readRedisTls(tls: RedisTls): TlsConnectOptions {
  const files = {
    ca: readPemFile('REDIS_TLS_CACERT', tls.caPath),
    cert: readPemFile('REDIS_TLS_CLIENT_CERT', tls.certPath),
    key: readPemFile('REDIS_TLS_CLIENT_KEY', tls.keyPath),
  };
  const cacheKey = JSON.stringify([files, tls.skipsHostnameVerification, tls.system]);
  if (cached?.key !== cacheKey) cached = { key: cacheKey, context: createContext(tls, files) };
  return {
    secureContext: cached.context,
    ...(tls.skipsHostnameVerification ? { checkServerIdentity: () => undefined } : {}),
  };
}

type PemFiles = Readonly<Record<'ca' | 'cert' | 'key', string | null>>;

function createContext(tls: RedisTls, { ca, cert, key }: PemFiles): SecureContext {
  if (ca !== null) parsePem('REDIS_TLS_CACERT', tls.caPath, () => new X509Certificate(ca));
  if (cert !== null && key !== null) {
    const parse = () => new X509Certificate(cert);
    const certificate = parsePem('REDIS_TLS_CLIENT_CERT', tls.certPath, parse);
    const privateKey = parsePem('REDIS_TLS_CLIENT_KEY', tls.keyPath, () => createPrivateKey(key));
    if (!certificate.checkPrivateKey(privateKey)) {
      throw createFileError(
        'REDIS_TLS_CLIENT_KEY',
        tls.keyPath,
        'the key does not match REDIS_TLS_CLIENT_CERT',
      );
    }
  }
  const trustsOnlyCustomCa = ca !== null && tls.skipsHostnameVerification;
  return createSecureContext({
    ca: [
      ...(ca === null ? [] : [ca]),
      ...(trustsOnlyCustomCa ? [] : getDefaultCas(tls.system ?? {})),
    ],
    ...(cert === null || key === null ? {} : { cert, key }),
    // As in Go, an intermediate CA is a trust anchor even without its root.
    allowPartialTrustChain: true,
    minVersion: 'TLSv1.2',
  });
}

function readPemFile(variable: string, path: string | null): string | null {
  if (path === null) return null;
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw createFileError(variable, path, `cannot be read: ${code}`);
  }
}

function parsePem<T>(variable: string, path: string | null, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    throw createFileError(variable, path, `invalid PEM: ${(error as Error).message}`);
  }
}

function createFileError(variable: string, path: string | null, reason: string): Error {
  return new TlsFilesError(`${variable}=${path}: ${reason}`);
}
