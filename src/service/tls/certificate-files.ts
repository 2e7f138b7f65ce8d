import type { Settings } from '../../settings/settings.ts';

export interface CertificateFile {
  /** The value of the `certificate` label in metrics, such as `grpc`. */
  readonly certificate: string;
  readonly path: string;
  /** A certificate chain, a CA bundle or a certificate revocation list. */
  readonly kind: 'chain' | 'ca' | 'crl';
}

/** Lists the configured certificate files. If two ports use the same certificate, it is listed once for each. */
export function listCertificateFiles(settings: Settings): CertificateFile[] {
  const { server, limits, redis, redisPerSecond, quota } = settings;
  const files: CertificateFile[] = [];
  const add = (
    certificate: string,
    path: string | null | undefined,
    kind: CertificateFile['kind'] = 'chain',
  ): void => {
    if (path !== null && path !== undefined) files.push({ certificate, path, kind });
  };
  add('grpc', server.grpcTls?.certPath);
  add('http', server.httpTls?.certPath);
  const listenerTls = server.grpcTls ?? server.httpTls;
  add('client_authority', listenerTls?.clientCaPath, 'ca');
  add('client_revocations', listenerTls?.clientCrlPath, 'crl');
  add('redis', redis?.tls?.certPath);
  add('redis_per_second', redisPerSecond?.tls?.certPath);
  add('peers', quota.tls?.certPath);
  add('xds', limits.xds?.tls?.certPath || null);
  return files;
}
