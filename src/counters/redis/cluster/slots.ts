/** Computes a key's cluster slot: the CRC16 (XMODEM) of its hash tag, or of the whole key if it has none. */
export const SLOTS = 16_384;

const POLYNOMIAL = 0x1021;

export function crc16(bytes: Uint8Array): number {
  let crc = 0;
  for (const byte of bytes) {
    crc ^= byte << 8;
    for (let bit = 0; bit < 8; bit += 1) {
      crc = (crc & 0x8000) === 0 ? crc << 1 : (crc << 1) ^ POLYNOMIAL;
    }
    crc &= 0xffff;
  }
  return crc;
}

export function computeSlot(key: string): number {
  return crc16(Buffer.from(findHashTag(key) ?? key)) % SLOTS;
}

/** Returns the text between the first `{` and the next `}`, or null if that is missing or empty. */
export function findHashTag(key: string): string | null {
  const open = key.indexOf('{');
  const close = open < 0 ? -1 : key.indexOf('}', open + 1);
  return close > open + 1 ? key.slice(open + 1, close) : null;
}
