import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { createSecureContext } from 'node:tls';

/** Returns the PEM blocks with the given label, such as `CERTIFICATE`. Throws if a block has no END line. */
export function extractPemBlocks(pem: Buffer, label: string): string[] {
  const text = pem.toString('latin1');
  const blocks = text.match(/-----BEGIN ([A-Z0-9 ]+)-----[\s\S]*?-----END \1-----/g) ?? [];
  if (blocks.length !== text.split('-----BEGIN ').length - 1) {
    throw new Error('has a PEM block without an END line');
  }
  return blocks.filter((block) => block.startsWith(`-----BEGIN ${label}-----`));
}

/** Throws if the file has no certificates or an invalid one. */
export function parseCertificates(pem: Buffer): X509Certificate[] {
  const blocks = extractPemBlocks(pem, 'CERTIFICATE');
  if (blocks.length === 0) throw new Error('contains no certificate');
  return blocks.map((block) => parseOrThrow('certificate', () => new X509Certificate(block)));
}

/**
 * Throws unless the certificate and key are valid and match. OpenSSL alone is not enough: it accepts an RSA certificate
 * with an EC key, for example, although every handshake would then fail.
 */
export function assertKeyPair(cert: Buffer, key: Buffer): void {
  try {
    createSecureContext({ cert, key });
  } catch (error) {
    throw new Error(diagnoseKeyPair(cert, key) ?? (error as Error).message, { cause: error });
  }
  if (!isKeyPair(cert, key)) throw new Error(KEY_MISMATCH);
}

function isKeyPair(cert: Buffer, key: Buffer): boolean {
  try {
    return new X509Certificate(cert).checkPrivateKey(createPrivateKey(key));
  } catch {
    // OpenSSL accepted the files, but Node's crypto module cannot parse their format. Assume that they match.
    return true;
  }
}

const KEY_MISMATCH = 'the key does not match the certificate';

/** Returns a clearer message than OpenSSL's, or null if the cause is unknown. */
function diagnoseKeyPair(cert: Buffer, key: Buffer): string | null {
  let file = 'certificate';
  try {
    const [certificate] = parseCertificates(cert);
    file = 'key';
    return certificate?.checkPrivateKey(parsePrivateKey(key)) ? null : KEY_MISMATCH;
  } catch (error) {
    return `the ${file} file ${(error as Error).message}`;
  }
}

function parsePrivateKey(pem: Buffer): KeyObject {
  if (!/-----BEGIN [A-Z ]*PRIVATE KEY-----/.test(pem.toString('latin1'))) {
    throw new Error('contains no private key');
  }
  // Called only to throw a clear error if the file is truncated.
  extractPemBlocks(pem, 'PRIVATE KEY');
  return parseOrThrow('private key', () => createPrivateKey(pem));
}

function parseOrThrow<T>(kind: string, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    const reason = (error as Error).message;
    throw new Error(`contains an invalid ${kind}: ${reason}`, { cause: error });
  }
}
