/**
 * The TLS state of the native gRPC listener. The listener's creator builds it, so that a process without TLS never
 * loads this code.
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

  /** Throws, and changes nothing, if the files are invalid or would enable or disable client certificates. */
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
