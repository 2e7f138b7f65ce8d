/**
 * TLS for the HTTP port, which reuses the gRPC port's certificates and client certificate settings. Kubernetes probes
 * cannot present a client certificate, so the handshake accepts every client and only `/json` requires a certificate.
 */
import type { HttpListener, HttpSocket } from '../../admin/http/http-listener.ts';
import { ClientTrust } from '../../protocol/tls/client-trust.ts';
import {
  createTlsRejectionCounts,
  type TlsRejection,
  type TlsSocket,
  toHandshakeRejection,
} from '../../protocol/tls/rejection.ts';
import type { ServerTls } from '../../protocol/tls/server-tls.ts';
import { buildTlsOptions } from '../../protocol/tls/tls-options.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import type { ServerTlsFiles } from '../../settings/settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { createRejectionLog } from '../monitoring/rejection-log.ts';
import type { SideListener } from '../service.ts';
import { readTls } from './tls-files.ts';
import { TlsReloader } from './tls-reload.ts';

const NO_LONGER_TRUSTED = 'the certificate is no longer trusted; reconnect with a new one';

export class HttpTls {
  readonly #files: ServerTlsFiles;
  readonly #initial: ServerTls;
  readonly #trust: ClientTrust;
  readonly #logRejection: (rejection: TlsRejection) => void;
  readonly #logger: Logger;
  /** Open connections whose certificate became untrusted after a CA or CRL reload. */
  readonly #untrustedSockets = new WeakSet<object>();
  readonly rejections = createTlsRejectionCounts();

  /** Throws if the files are unreadable or invalid. */
  constructor(files: ServerTlsFiles, logger: Logger) {
    this.#files = files;
    this.#logger = logger;
    this.#initial = readTls(files);
    this.#trust = new ClientTrust(this.#initial);
    this.#logRejection = createRejectionLog('HTTP', logger, monotonicNow);
  }

  get options(): ReturnType<typeof buildTlsOptions> {
    return buildTlsOptions(this.#initial);
  }

  /** Returns why the client is rejected, or null if it is allowed. */
  checkClient(socket: HttpSocket): string | null {
    if (this.#untrustedSockets.has(socket)) return NO_LONGER_TRUSTED;
    const rejection = this.#trust.verify(socket as TlsSocket);
    if (rejection !== null) this.#recordRejection(rejection);
    return rejection?.reason ?? null;
  }

  /** Wraps the listener so that it reloads certificates while it runs. */
  wrap(listener: HttpListener): SideListener {
    this.#trust.watchHandshakes(listener.tlsServer);
    listener.onSecure((socket) =>
      this.#trust.track(socket as TlsSocket, () => this.#untrustedSockets.add(socket)),
    );
    listener.onHandshakeFailed((error, socket) => {
      const rejection = toHandshakeRejection(error, socket as TlsSocket);
      if (rejection !== null) this.#recordRejection(rejection);
    });
    const reload = new TlsReloader({
      port: 'HTTP',
      files: this.#files,
      initial: this.#initial,
      apply: (tls) => {
        listener.reloadTls(buildTlsOptions(tls));
        this.#trust.reload(tls);
      },
      logger: this.#logger,
    });
    return {
      listen: async () => {
        const port = await listener.listen();
        reload.start();
        return port;
      },
      close: (graceMs) => {
        reload.stop();
        return listener.close(graceMs);
      },
    };
  }

  #recordRejection(rejection: TlsRejection): void {
    this.rejections[rejection.cause] += 1;
    this.#logRejection(rejection);
  }
}
