/**
 * The TLS state of the native gRPC listener. The listener receives it as an option instead of importing this file, so
 * that a process without TLS never loads the certificate code.
 */
import type { Server } from 'node:tls';
import { ClientTrust } from './client-trust.ts';
import type { ServerTls } from './server-tls.ts';
import { buildTlsOptions, type ServerTlsOptions } from './tls-options.ts';

export class TlsContext {
  /** The options for the files that were read at startup. */
  readonly initialOptions: ServerTlsOptions;
  readonly trust: ClientTrust;

  /** Throws an error for the operator if the files are invalid. */
  constructor(tls: ServerTls) {
    this.initialOptions = buildTlsOptions(tls);
    this.trust = new ClientTrust(tls);
  }

  /** Throws and changes nothing if the files are invalid, or would change whether clients need a certificate. */
  reload(server: Server, tls: ServerTls): void {
    if (this.initialOptions.requestCert !== (tls.clientCa !== null)) {
      throw new Error(
        'gRPC: a reload cannot set or unset GRPC_CLIENT_TLS_CACERT: restart Weir instead',
      );
    }
    server.setSecureContext(buildTlsOptions(tls));
    this.trust.reload(tls);
  }
}
