/**
 * Decodes invalid UTF-8 without loss. Envoy forwards header bytes unchanged, and descriptor values with arbitrary bytes
 * must be matched and counted like any others.
 *
 * Valid sequences decode normally, so that the value patterns in rules still match. Each invalid byte becomes a lone
 * surrogate from U+DC80 to U+DCFF, which valid UTF-8 never produces.
 */

/** An invalid byte is decoded as the code unit SURROGATE_BASE + byte. */
const SURROGATE_BASE = 0xdc00;
/** The lowest code point for each number of continuation bytes. A lower one is an overlong encoding. */
const CODE_MIN = [0, 0x80, 0x800, 0x1_0000] as const;

export function decodeLossless(bytes: Uint8Array, start: number, end: number): string {
  // No character has more UTF-16 code units than UTF-8 bytes.
  const units = new Uint16Array(end - start);
  let length = 0;
  for (let offset = start; offset < end;) {
    const lead = bytes[offset] as number;
    if (lead < 0x80) {
      units[length++] = lead;
      offset++;
      continue;
    }
    const code = readCodePoint(bytes, offset, end);
    if (code < 0) {
      units[length++] = SURROGATE_BASE + lead;
      offset++;
    } else if (code < 0x1_0000) {
      units[length++] = code;
      offset += code < 0x800 ? 2 : 3;
    } else {
      units[length++] = 0xd7c0 + (code >>> 10);
      units[length++] = 0xdc00 + (code & 0x3ff);
      offset += 4;
    }
  }
  // Buffer copies the code units unchanged, whereas TextDecoder would replace lone surrogates.
  return Buffer.from(units.buffer, 0, 2 * length).toString('utf16le');
}

/** Returns the non-ASCII code point at `offset` (RFC 3629), or -1 if the sequence is invalid. */
function readCodePoint(bytes: Uint8Array, offset: number, end: number): number {
  const lead = bytes[offset] as number;
  const continuationBytes =
    lead < 0xc0 ? 0 : lead < 0xe0 ? 1 : lead < 0xf0 ? 2 : lead < 0xf8 ? 3 : 0;
  if (continuationBytes === 0 || offset + continuationBytes >= end) return -1;
  let code = lead & (0x3f >> continuationBytes);
  for (let i = 1; i <= continuationBytes; i++) {
    const next = bytes[offset + i] as number;
    if ((next & 0xc0) !== 0x80) return -1;
    code = (code << 6) | (next & 0x3f);
  }
  const isSurrogate = code >= 0xd800 && code < 0xe000;
  return code < (CODE_MIN[continuationBytes] as number) || code > 0x10_ffff || isSurrogate
    ? -1
    : code;
}
