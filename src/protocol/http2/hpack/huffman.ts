/**
 * The Huffman code of RFC 7541, appendix B.
 *
 * This is a canonical Huffman code, so `assignCodes` can derive every code from the code lengths. The decoder walks the
 * tree in steps of 4 bits, using a precomputed table. Every code has at least 5 bits, so a step yields at most one
 * byte.
 */

/** The code length of each byte value, followed by that of the end-of-string symbol. */
const CODE_BITS: readonly number[] = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28,
  28, 28, 28, 28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5,
  6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
  7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6,
  7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23,
  23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22,
  22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22,
  23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27,
  27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25,
  24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
];

const EOS = 256;
const BITS_MAX = 30;
const STEP_BITS = 4;
const STEPS = 1 << STEP_BITS;
/** A tree with 257 leaves has 256 inner nodes, which are the decoder's states. */
const STATES = 256;
/** Padding is a prefix of the end-of-string code, shorter than a byte. */
const PADDING_BITS_MAX = 7;

/**
 * A table entry is INVALID or packs three values: the next state (bits 0 to 7), the EMIT flag (bit 8, set if a byte was
 * decoded) and that byte.
 */
const EMIT = 0x100;
const BYTE_SHIFT = 9;
const INVALID = 0x80_00_00;

/** The code of each symbol, right-aligned. */
const CODES = assignCodes();
const TREE = buildTree();
const TABLE = buildTable();
/** 1 for the states in which a string may end. */
const ACCEPTING_STATES = findAcceptingStates();

/** Scratch space for decoding. It grows to twice the longest input. */
let decoded = Buffer.allocUnsafeSlow(1024);

function assignCodes(): Uint32Array {
  const codes = new Uint32Array(EOS + 1);
  let next = 0;
  for (let bits = 1; bits <= BITS_MAX; bits++) {
    next *= 2;
    for (let symbol = 0; symbol <= EOS; symbol++) {
      if (CODE_BITS[symbol] === bits) codes[symbol] = next++;
    }
  }
  return codes;
}

/** The children of node n are at indexes 2n and 2n + 1. Each holds an inner node's number, or ~symbol for a leaf. */
function buildTree(): Int16Array {
  const tree = new Int16Array(STATES * 2);
  let nodes = 1;
  for (let symbol = 0; symbol <= EOS; symbol++) {
    const code = CODES[symbol] as number;
    let node = 0;
    for (let bit = (CODE_BITS[symbol] as number) - 1; bit > 0; bit--) {
      const child = node * 2 + ((code >>> bit) & 1);
      if (tree[child] === 0) tree[child] = nodes++;
      node = tree[child] as number;
    }
    tree[node * 2 + (code & 1)] = ~symbol;
  }
  return tree;
}

function buildTable(): Int32Array {
  const table = new Int32Array(STATES * STEPS);
  for (let state = 0; state < STATES; state++) {
    for (let bits = 0; bits < STEPS; bits++)
      table[state * STEPS + bits] = computeTransition(state, bits);
  }
  return table;
}

function computeTransition(state: number, bits: number): number {
  let node = state;
  let byte = 0;
  for (let bit = STEP_BITS - 1; bit >= 0; bit--) {
    node = TREE[node * 2 + ((bits >>> bit) & 1)] as number;
    if (node >= 0) continue;
    if (~node === EOS) return INVALID;
    byte = EMIT | (~node << BYTE_SHIFT);
    node = 0;
  }
  return node | byte;
}

function findAcceptingStates(): Uint8Array {
  const states = new Uint8Array(STATES);
  for (let node = 0, bits = 0; bits <= PADDING_BITS_MAX; bits++) {
    states[node] = 1;
    node = TREE[node * 2 + 1] as number;
  }
  return states;
}

/** Returns the Latin-1 string, or null if the input is invalid. */
export function decodeHuffman(bytes: Uint8Array, start: number, end: number): string | null {
  // Each input byte takes two steps, and each step yields at most one output byte.
  if ((end - start) * 2 > decoded.length) decoded = Buffer.allocUnsafeSlow((end - start) * 2);
  const out = decoded;
  let length = 0;
  let state = 0;
  for (let offset = start; offset < end; offset++) {
    const byte = bytes[offset] as number;
    let entry = TABLE[state * STEPS + (byte >>> STEP_BITS)] as number;
    if (entry === INVALID) return null;
    if (entry >= EMIT) out[length++] = entry >>> BYTE_SHIFT;
    entry = TABLE[(entry & 0xff) * STEPS + (byte & (STEPS - 1))] as number;
    if (entry === INVALID) return null;
    if (entry >= EMIT) out[length++] = entry >>> BYTE_SHIFT;
    state = entry & 0xff;
  }
  return ACCEPTING_STATES[state] === 1 ? out.toString('latin1', 0, length) : null;
}
/** Returns the encoded size in bytes. Characters above 255 count as their low byte. */
export function computeHuffmanLength(text: string): number {
  let bits = 0;
  for (let i = 0; i < text.length; i++) bits += CODE_BITS[text.charCodeAt(i) & 0xff] as number;
  return (bits + 7) >>> 3;
}

/** Writes the encoded text at `offset`, padded to a whole byte, and returns the offset after it. */
export function encodeHuffman(text: string, out: Uint8Array, offset: number): number {
  let pending = 0;
  let pendingBits = 0;
  for (let i = 0; i < text.length; i++) {
    const symbol = text.charCodeAt(i) & 0xff;
    const code = CODES[symbol] as number;
    // Takes 8 bits at a time, because 7 pending bits and a 30-bit code would not fit in 32 bits.
    for (let remainingBits = CODE_BITS[symbol] as number; remainingBits > 0;) {
      const bitCount = Math.min(remainingBits, 8);
      remainingBits -= bitCount;
      pending = (pending << bitCount) | ((code >>> remainingBits) & ((1 << bitCount) - 1));
      pendingBits += bitCount;
      if (pendingBits >= 8) {
        pendingBits -= 8;
        out[offset++] = pending >>> pendingBits;
        pending &= (1 << pendingBits) - 1;
      }
    }
  }
  if (pendingBits > 0) out[offset++] = (pending << (8 - pendingBits)) | (0xff >>> pendingBits);
  return offset;
}
