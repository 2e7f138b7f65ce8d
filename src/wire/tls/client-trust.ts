/** Authorizes TLS clients, and rechecks open connections when the CAs or the revocation list change. */
import type { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { CA_VALIDITY_DENIAL, ClientCas, isIssuedBy } from './client-cas.ts';
import { createTlsRejection, type TlsRejection } from './rejection.ts';
import { Revocations } from './revocations.ts';
import { hasSubjectAltName, SAN_DENIAL, type ServerTls } from './server-tls.ts';

/** Connections rechecked per event loop iteration. Each needs one or two signature checks, about 0.1 ms. */
const RECHECKS_PER_ITERATION = 5;
/** Far longer than any real certificate chain. */
const CHAIN_LENGTH_MAX = 10;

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

  /** `tls` must have passed `assertValidTls`. */
  constructor(tls: ServerTls) {
    this.#load(tls);
  }

  /** Returns why the client is rejected, or null if it is authorized. */
  verify(socket: TLSSocket): TlsRejection | null {
    if (this.#cas === null) return null;
    const certificate = socket.getPeerX509Certificate();
    if (certificate === undefined) {
      return createTlsRejection(socket, 'certificate', 'the client presented no certificate');
    }
    if (!socket.authorized) {
      return createTlsRejection(socket, 'certificate', String(socket.authorizationError));
    }
    if (this.#cas.hasLapsedAnchor() && !this.#isTrusted(certificate)) {
      return createTlsRejection(socket, 'certificate', CA_VALIDITY_DENIAL);
    }
    if (this.#isRevoked(certificate)) {
      return createTlsRejection(socket, 'certificate', 'the client certificate is revoked');
    }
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
  }

  readonly #recheckNextClients = (): void => {
    for (const { socket, disconnect } of this.#recheckQueue.splice(-RECHECKS_PER_ITERATION)) {
      const certificate = socket.getPeerX509Certificate();
      if (certificate === undefined) continue;
      if (!this.#isTrusted(certificate) || this.#isRevoked(certificate)) disconnect();
    }
    if (this.#recheckQueue.length > 0) setImmediate(this.#recheckNextClients);
  };

  /** Returns true if the certificate chain still leads to a trusted CA. The handshake did all other validation. */
  #isTrusted(certificate: X509Certificate): boolean {
    return this.#cas?.hasIssuer(buildChain(certificate)) === true;
  }

  #isRevoked(certificate: X509Certificate): boolean {
    const revocations = this.#revocations;
    return revocations !== null && buildChain(certificate).some((link) => revocations.has(link));
  }
}

/** Returns the certificate and its verified issuers, from the leaf upward. */
function buildChain(certificate: X509Certificate): X509Certificate[] {
  const chain = [certificate];
  let link = certificate;
  while (chain.length < CHAIN_LENGTH_MAX) {
    const issuer = link.issuerCertificate;
    if (issuer === undefined || !isIssuedBy(link, issuer)) break;
    chain.push(issuer);
    link = issuer;
  }
  return chain;
}
