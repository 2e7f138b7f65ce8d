/** Reads the PEM files of the TLS ports at startup. */
import { readFileSync } from 'node:fs';
import type { ServerTls } from '../../protocol/tls/server-tls.ts';
import type { ServerTlsFiles } from '../../settings/settings.ts';

export function readTls(files: ServerTlsFiles): ServerTls {
  const { certPath, keyPath, clientCaPath, clientCrlPath, clientSan, minVersion } = files;
  return {
    cert: readPem('GRPC_SERVER_TLS_CERT', certPath),
    key: readPem('GRPC_SERVER_TLS_KEY', keyPath),
    clientCa: clientCaPath === null ? null : readPem('GRPC_CLIENT_TLS_CACERT', clientCaPath),
    clientCrl: clientCrlPath === null ? null : readPem('GRPC_CLIENT_TLS_CRL', clientCrlPath),
    clientSan,
    minVersion,
  };
}

/** Throws an error that names the setting and the path if the file cannot be read. */
export function readPem(variable: string, path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new Error(`${variable}=${path} cannot be read: ${code}`, { cause: error });
  }
}
