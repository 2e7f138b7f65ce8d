/**
 * Parses certificate revocation lists (CRLs; RFC 5280, section 5).
 *
 * Weir checks the lists itself, because OpenSSL rejects every client if a list has expired or if a CA in the chain has
 * no list. In Weir, even an expired list applies until it is replaced. The operator provides the file, so its signature
 * is not verified. Delta and indirect CRLs are not supported.
 */
import type { X509Certificate } from 'node:crypto';
import { extractPemBlocks } from './pem.ts';

const UTC_TIME = 0x17;
const GENERALIZED_TIME = 0x18;

export interface DerElement {
  readonly tag: number;
  readonly content: Buffer;
}

const INTEGER = 0x02;
const SEQUENCE = 0x30;
const CONSTRUCTED = 0x20;
/** No real file needs a longer length field. */
const LENGTH_BYTES_MAX = 4;

export class Revocations {
  /** Revoked serial numbers by issuer name. */
  readonly #serials = new Map<string, Set<string>>();
  /**
   * The validity period of the list that expires first, in Unix milliseconds: `from` is its thisUpdate, and `to` is its
   * nextUpdate. `to` is Infinity if no list expires.
   */
  from = 0;
  to: number = Number.POSITIVE_INFINITY;

  /** Throws unless the PEM contains at least one valid list. */
  constructor(pem: Buffer) {
    const blocks = extractPemBlocks(pem, 'X509 CRL');
    if (blocks.length === 0) throw new Error('contains no X509 CRL');
    for (const block of blocks) {
      const base64 = block.replaceAll(/-----[^-]*-----/g, '');
      this.#add(Buffer.from(base64, 'base64'));
    }
  }

  get size(): number {
    return [...this.#serials.values()].reduce((sum, { size }) => sum + size, 0);
  }

  has(certificate: X509Certificate): boolean {
    const fields = parseSignedPart(certificate.raw);
    const serial = fields.find(({ tag }) => tag === INTEGER) as DerElement;
    return this.#serials.get(readIssuer(fields))?.has(serial.content.toString('hex')) === true;
  }

  #add(der: Buffer): void {
    const fields = parseSignedPart(der);
    const issuer = readIssuer(fields);
    const serials = this.#serials.getOrInsertComputed(issuer, () => new Set());
    // The sequences are the algorithm, the issuer and the revoked certificates. An empty CRL omits the third.
    const revoked = filterSequences(fields)[2];
    for (const { content } of revoked === undefined ? [] : parseElements(revoked.content)) {
      const [serial] = parseElements(content);
      if (serial?.tag !== INTEGER) throw new Error('has a CRL entry without a serial number');
      serials.add(serial.content.toString('hex'));
    }
    const times = fields.filter(({ tag }) => tag === UTC_TIME || tag === GENERALIZED_TIME);
    const [from = 0, to = Number.POSITIVE_INFINITY] = times.map(parseTime);
    if (to < this.to) Object.assign(this, { from, to });
  }
}

/** Returns the fields that the signature covers. Certificates and CRLs both list the algorithm, then the issuer. */
function parseSignedPart(der: Buffer): DerElement[] {
  const [signed] = parseSequence(der);
  if (signed?.tag !== SEQUENCE) throw new Error('is not a certificate or CRL');
  return parseElements(signed.content);
}

function filterSequences(fields: readonly DerElement[]): DerElement[] {
  return fields.filter(({ tag }) => tag === SEQUENCE);
}

function readIssuer(fields: readonly DerElement[]): string {
  const issuer = filterSequences(fields)[1];
  if (issuer === undefined) throw new Error('has no issuer');
  return toNameKey(issuer);
}

/** Parses `YYMMDDhhmmssZ` (until 2049) or `YYYYMMDDhhmmssZ`. */
function parseTime({ tag, content }: DerElement): number {
  const text = content.toString('latin1');
  const full = tag === UTC_TIME ? `${Number(text.slice(0, 2)) < 50 ? '20' : '19'}${text}` : text;
  return Date.parse(full.replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/, '$1-$2-$3T$4:$5:$6Z'));
}

/** Parses consecutive DER elements, without descending into them. Throws if one is truncated. */
function parseElements(der: Buffer): DerElement[] {
  const elements: DerElement[] = [];
  let offset = 0;
  while (offset < der.length) {
    const tag = der[offset] as number;
    const first = der[offset + 1] ?? 0;
    const lengthBytes = first < 0x80 ? 0 : first & 0x7f;
    if (lengthBytes > LENGTH_BYTES_MAX) throw new Error('is not valid DER');
    const start = offset + 2 + lengthBytes;
    const length = lengthBytes === 0 ? first : der.readUIntBE(offset + 2, lengthBytes);
    if (start + length > der.length) throw new Error('is truncated');
    elements.push({ tag, content: der.subarray(start, start + length) });
    offset = start + length;
  }
  return elements;
}

function parseSequence(der: Buffer): DerElement[] {
  const [element] = parseElements(der);
  if (element?.tag !== SEQUENCE) throw new Error('is not a DER sequence');
  return parseElements(element.content);
}

/** Converts an X.509 name to a map key. The key ignores the DER string type, such as UTF8String or PrintableString. */
function toNameKey({ tag, content }: DerElement): string {
  if ((tag & CONSTRUCTED) === 0) return `${content.toString('hex')}.`;
  return parseElements(content).map(toNameKey).join('');
}
