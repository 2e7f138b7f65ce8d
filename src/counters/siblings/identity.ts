/**
 * Proves which process wrote a handover. A seal is not enough for a message that changes counts and bills in Redis, because
 * any client that can read Redis has the receiver's key.
 *
 * A process's key is the digest of its public signing key. Only a Redis writer can therefore list a process whose signatures
 * its siblings accept, and a contact needs no further field, which 0.17.0 could not parse.
 */
import { createPublicKey, generateKeyPairSync, hash, sign, verify } from 'node:crypto';
import { KEY_BYTES } from './seal.ts';

/** The public key and the signature, in base64url. The signed text follows. */
const HEADER_PATTERN = /^([\w-]{43}) ([\w-]{86}) /;

export class Identity {
  readonly #pair = generateKeyPairSync('ed25519');
  readonly #publicKey = this.#pair.publicKey.export({ format: 'jwk' }).x as string;
  /** Seals the messages for this process. */
  readonly key = deriveKey(this.#publicKey);

  /** The signature covers the receiver, so that the text is invalid for any other receiver. */
  sign(text: string, receiverKey: Buffer): string {
    const signature = sign(null, bindText(text, receiverKey), this.#pair.privateKey);
    return `${this.#publicKey} ${signature.toString('base64url')} ${text}`;
  }

  /** Returns null unless the text was signed for this process. The caller must check that it knows the signer. */
  verify(signed: string): { readonly signerKey: Buffer; readonly text: string } | null {
    const [header, x = '', signature = ''] = HEADER_PATTERN.exec(signed) ?? [];
    if (header === undefined) return null;
    const text = signed.slice(header.length);
    const publicKey = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } });
    const isValid = verify(
      null,
      bindText(text, this.key),
      publicKey,
      Buffer.from(signature, 'base64url'),
    );
    return isValid ? { signerKey: deriveKey(x), text } : null;
  }
}

function deriveKey(publicKey: string): Buffer {
  return hash('sha256', publicKey, 'buffer').subarray(0, KEY_BYTES);
}

function bindText(text: string, receiverKey: Buffer): Buffer {
  return Buffer.concat([receiverKey, Buffer.from(text)]);
}
