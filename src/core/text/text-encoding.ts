/** Turns the bytes of a user's file into text. Files are UTF-8, or UTF-16 as PowerShell and Excel write it. */

/** Returns a label for `TextDecoder`. UTF-16 starts with a byte order mark, or with an ASCII character and its zero byte. */
export function detectEncoding([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  // A torn write can leave leading zero bytes, which are not UTF-16.
  if (first === 0 && second === 0) return 'utf-8';
  if ((first === 0xff && second === 0xfe) || second === 0) return 'utf-16le';
  return (first === 0xfe && second === 0xff) || first === 0 ? 'utf-16be' : 'utf-8';
}

/** Drops a byte order mark. Invalid bytes become U+FFFD, or throw if `fatal` is set. */
export function decodeText(bytes: Uint8Array, { fatal = false } = {}): string {
  return new TextDecoder(detectEncoding(bytes), { fatal }).decode(bytes);
}
