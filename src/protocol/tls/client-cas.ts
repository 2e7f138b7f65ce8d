/**
 * The CAs of GRPC_CLIENT_TLS_CACERT. As in Go, an intermediate CA is a trust anchor even without its root.
 *
 * By default, OpenSSL only accepts a chain that ends at a self-signed certificate, and Node's TLS server ignores
 * `allowPartialTrustChain`. So each such intermediate is passed as a TRUSTED CERTIFICATE, the format that
 * `openssl x509 -addtrust clientAuth` writes. OpenSSL then still verifies the chain and the anchor's constraints, but
 * not the anchor's own purpose and validity period. This file checks those two.
 */
import type { X509Certificate } from 'node:crypto';
import { parseCertificates } from './pem.ts';

/** The DER of OpenSSL's trust settings: SEQUENCE { SEQUENCE { id-kp-clientAuth } }. */
const TRUSTED_FOR_CLIENTS = Buffer.from('300c300a06082b06010505070302', 'hex');
/** The extended key usages clientAuth and anyExtendedKeyUsage. */
const CLIENT_PURPOSES: readonly string[] = ['1.3.6.1.5.5.7.3.2', '2.5.29.37.0'];

export const CA_VALIDITY_DENIAL =
  'the CA of the client certificate has expired or is not yet valid: update GRPC_CLIENT_TLS_CACERT';

export class ClientCas {
  /** The `ca` option for a TLS server. Its user must also check `hasLapsedAnchor` for every client. */
  readonly pem: Buffer;
  readonly #certificates: readonly X509Certificate[];
  /** The intermediates whose issuer is not in the file. */
  readonly #anchors: readonly X509Certificate[];

  /** Throws if the file has no certificates or an invalid one. */
  constructor(file: Buffer) {
    const certificates = parseCertificates(file);
    this.#certificates = certificates;
    this.#anchors = certificates.filter(
      (ca) => canIssueToClients(ca) && !certificates.some((issuer) => isIssuedBy(ca, issuer)),
    );
    // OpenSSL keeps the first copy of a certificate.
    this.pem = Buffer.concat([...this.#anchors.map(formatTrusted), file]);
  }

  /** If true, OpenSSL may have accepted a client wrongly, and `hasIssuer` decides. */
  hasLapsedAnchor(): boolean {
    return !this.#anchors.every(isCurrent);
  }

  /**
   * Returns the first of the presented certificates, and every direct or indirect issuer of it among the others and in
   * the file. Node does not reveal which chain OpenSSL verified, but that chain is always part of the result.
   */
  buildChain(presented: readonly X509Certificate[]): X509Certificate[] {
    const candidates = new Set([...this.#certificates, ...presented.slice(1)]);
    const chain = presented.slice(0, 1);
    for (const link of chain) {
      for (const issuer of candidates)
        if (isIssuedBy(link, issuer) && candidates.delete(issuer)) chain.push(issuer);
    }
    return chain;
  }

  /** Returns true if a certificate in the file, other than a lapsed anchor, is in a chain from `buildChain`. */
  hasIssuer(chain: readonly X509Certificate[]): boolean {
    const cas = this.#certificates.filter((ca) => !this.#anchors.includes(ca) || isCurrent(ca));
    return chain.some((link) => cas.some((ca) => ca.raw.equals(link.raw)));
  }
}

function isIssuedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
}

function canIssueToClients({ ca, keyUsage, validTo }: X509Certificate): boolean {
  // `keyUsage` lists the extended key usages. It is undefined if the certificate does not restrict them.
  const purposes = (keyUsage as string[] | undefined) ?? CLIENT_PURPOSES;
  const isForClients = purposes.some((purpose) => CLIENT_PURPOSES.includes(purpose));
  return ca && isForClients && Date.now() <= Date.parse(validTo);
}

function isCurrent({ validFrom, validTo }: X509Certificate): boolean {
  const now = Date.now();
  return Date.parse(validFrom) <= now && now <= Date.parse(validTo);
}

function formatTrusted({ raw }: X509Certificate): Buffer {
  const base64 = Buffer.concat([raw, TRUSTED_FOR_CLIENTS]).toString('base64');
  const lines = base64.replaceAll(/.{1,64}/g, '$&\n');
  return Buffer.from(
    `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----\n`,
  );
}
