/** Authorizes TLS clients, and rechecks open connections when the CAs or the revocation list change. */
import type { X509Certificate } from 'node:crypto';
import type { Server, TLSSocket } from 'node:tls';
import { CA_VALIDITY_DENIAL, ClientCas } from './client-cas.ts';
import { createTlsRejection, type TlsRejection } from './rejection.ts';
import { Revocations } from './revocations.ts';
import { hasSubjectAltName, SAN_DENIAL, type ServerTls } from './server-tls.ts';

/** Connections rechecked per event loop iteration. Each needs one or two signature checks, about 0.1 ms. */
const RECHECKS_PER_ITERATION = 5;
/** Far longer than any real certificate chain. */
const CHAIN_LENGTH_MAX = 10;
const INCOMPLETE_CHAIN_DENIAL =
  'cannot check revocation: add the issuing CA to GRPC_CLIENT_TLS_CACERT';
const LONG_CHAIN_DENIAL = `cannot check revocation: the client sent more than ${CHAIN_LENGTH_MAX} certificates`;

interface Client {
  readonly socket: TLSSocket;
  readonly disconnect: () => void;
}

export class ClientTrust {
  #cas: ClientCas | null = null;
  #revocations: Revocations | null = null;
  #requiredSan = '';
  /** Bounded by the port's connection limit. */
  readonly #clients = new Set<Client>();
  #recheckQueue: Client[] = [];
  readonly #presented = new WeakMap<TLSSocket, readonly X509Certificate[]>();

  /** The HTTP port verifies each request, so this spares it the signature checks until the next reload. */
  #unrevoked = new WeakSet<TLSSocket>();

  /** `tls` must have passed `assertValidTls`. */
  constructor(tls: ServerTls) {
    this.#load(tls);
  }

  /**
   * Node returns a client's intermediate certificates only once, and discards them itself before
   * `secureConnection`. `keylog` is the only earlier event that provides the socket, so this listens to it and ignores
   * the key. Call this before the server accepts connections.
   */
  watchHandshakes(server: Pick<Server, 'on'>): void {
    if (this.#cas === null) return;
    const watched = new WeakSet<TLSSocket>();
    server.on('keylog', (_line, socket) => {
      if (!watched.has(socket))
        socket.prependOnceListener('secure', () => this.#readPresented(socket));
      watched.add(socket);
    });
  }

  /** Returns why the client is rejected, or null if it is authorized. */
  verify(socket: TLSSocket): TlsRejection | null {
    if (this.#cas === null) return null;
    const presented = this.#readPresented(socket);
    const [certificate] = presented;
    if (certificate === undefined) {
      return createTlsRejection(socket, 'certificate', 'the client presented no certificate');
    }
    if (!socket.authorized) {
      return createTlsRejection(socket, 'certificate', String(socket.authorizationError));
    }
    if (this.#cas.hasLapsedAnchor() && !this.#isTrusted(presented)) {
      return createTlsRejection(socket, 'certificate', CA_VALIDITY_DENIAL);
    }
    const denial = this.#checkRevocation(socket);
    if (denial !== null) return createTlsRejection(socket, 'certificate', denial);
    if (this.#requiredSan === '') return null;
    const names = { sslPeerCertificate: { subjectaltname: certificate.subjectAltName } };
    return hasSubjectAltName(names, this.#requiredSan)
      ? null
      : createTlsRejection(socket, 'name', SAN_DENIAL);
  }

  /** Calls `disconnect` if a reload makes the client untrusted. */
  track(socket: TLSSocket, disconnect: () => void): void {
    if (this.#cas === null) return;
    const client = { socket, disconnect };
    this.#clients.add(client);
    socket.once('close', () => this.#clients.delete(client));
  }

  /** Applies the files to new clients immediately. Open connections are rechecked in the background. */
  reload(tls: ServerTls): void {
    this.#load(tls);
    const isRechecking = this.#recheckQueue.length > 0;
    this.#recheckQueue = [...this.#clients];
    if (!isRechecking && this.#recheckQueue.length > 0) setImmediate(this.#recheckNextClients);
  }

  #load({ clientCa, clientCrl = null, clientSan }: ServerTls): void {
    this.#cas = clientCa === null ? null : new ClientCas(clientCa);
    this.#revocations = clientCrl === null ? null : new Revocations(clientCrl);
    this.#requiredSan = clientSan;
    this.#unrevoked = new WeakSet();
  }

  readonly #recheckNextClients = (): void => {
    for (const { socket, disconnect } of this.#recheckQueue.splice(-RECHECKS_PER_ITERATION)) {
      const presented = this.#readPresented(socket);
      if (presented.length === 0) continue;
      if (!this.#isTrusted(presented) || this.#checkRevocation(socket) !== null) disconnect();
    }
    if (this.#recheckQueue.length > 0) setImmediate(this.#recheckNextClients);
  };

  /** Returns true if the certificate chain still leads to a trusted CA. The handshake did all other validation. */
  #isTrusted(presented: readonly X509Certificate[]): boolean {
    return this.#cas?.hasIssuer(this.#cas.buildChain(presented)) === true;
  }

  /** Returns why the client is rejected, or null. */
  #checkRevocation(socket: TLSSocket): string | null {
    const [cas, revocations] = [this.#cas, this.#revocations];
    if (cas === null || revocations === null || this.#unrevoked.has(socket)) return null;
    const presented = this.#readPresented(socket);
    if (presented.length > CHAIN_LENGTH_MAX) return LONG_CHAIN_DENIAL;
    const chain = cas.buildChain(presented);
    if (chain.some((link) => revocations.has(link))) return 'the client certificate is revoked';
    if (!cas.hasIssuer(chain)) return INCOMPLETE_CHAIN_DENIAL;
    this.#unrevoked.add(socket);
    return null;
  }

  /** Returns the client's certificate, and then the others that it sent, in its order and up to one beyond the maximum. */
  #readPresented(socket: TLSSocket): readonly X509Certificate[] {
    const known = this.#presented.get(socket);
    if (known !== undefined) return known;
    const presented: X509Certificate[] = [];
    let link = socket.getPeerX509Certificate();
    for (; link && presented.length <= CHAIN_LENGTH_MAX; link = link.issuerCertificate)
      presented.push(link);
    this.#presented.set(socket, presented);
    return presented;
  }
}
