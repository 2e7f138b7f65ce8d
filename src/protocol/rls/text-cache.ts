/**
 * Caches decoded strings by their bytes. There are few distinct domains and entry keys, so nearly every lookup is a
 * cache hit, which costs a third as much as decoding. A request with 25-character names decodes in 0.24 µs instead of
 * 0.40 µs. Rule lookups also get faster, because V8 hashes a reused string only once.
 *
 * Each string hashes to one slot of a fixed table and replaces the string in that slot. Memory is therefore bounded,
 * and a client that sends random keys causes only cache misses.
 */
import { intern } from '../../core/intern.ts';

/** 1,024 slots are enough, because a deployment has only hundreds of distinct domains and entry keys. */
const SLOT_BITS = 10;
const SLOTS = 2 ** SLOT_BITS;
/** Longer strings are not cached, which caps the cache at about 300 KiB. */
const CACHED_BYTES_MAX = 64;

/** 2^32 divided by the golden ratio. */
const HASH_MULTIPLIER = 0x9e3779b1;

/** Lookups compare `bytes` rather than `text`, because reading a byte array is faster than reading a string. */
interface CacheEntry {
  readonly bytes: Uint8Array;
  text: string;
  /** Interning (see core/intern.ts) is expensive, so it waits for the first cache hit. */
  isInterned: boolean;
}

/** Returns null if the bytes cannot be decoded. That result is not cached. */
type Decode = (bytes: Uint8Array, start: number, end: number) => string | null;

export class TextCache {
  readonly #slots = new Array<CacheEntry | undefined>(SLOTS).fill(undefined);
  readonly #decode: Decode;

  constructor(decode: Decode) {
    this.#decode = decode;
  }

  /** Returns the result of `decode` for bytes[start, end). */
  read(bytes: Uint8Array, start: number, end: number): string | null {
    const length = end - start;
    if (length > CACHED_BYTES_MAX) return this.#decode(bytes, start, end);
    const slot = computeSlot(bytes, start, end);
    const entry = this.#slots[slot];
    if (entry !== undefined && areBytesEqual(entry.bytes, bytes, start, length)) {
      return entry.isInterned ? entry.text : internEntry(entry);
    }
    const text = this.#decode(bytes, start, end);
    if (text === null) return null;
    const copy = new Uint8Array(bytes.subarray(start, end));
    this.#slots[slot] = { bytes: copy, text, isInterned: false };
    return text;
  }
}

function internEntry(entry: CacheEntry): string {
  entry.isInterned = true;
  entry.text = intern(entry.text);
  return entry.text;
}

function areBytesEqual(
  cached: Uint8Array,
  bytes: Uint8Array,
  start: number,
  length: number,
): boolean {
  if (cached.length !== length) return false;
  for (let i = 0; i < length; i++) {
    if (cached[i] !== bytes[start + i]) return false;
  }
  return true;
}

/** Hashes 4 bytes at a time. The multiplication mixes every bit into the high bits, which select the slot. */
function computeSlot(bytes: Uint8Array, start: number, end: number): number {
  let hash = end - start;
  let offset = start;
  for (; offset + 4 <= end; offset += 4) {
    const word =
      (bytes[offset] as number) |
      ((bytes[offset + 1] as number) << 8) |
      ((bytes[offset + 2] as number) << 16) |
      ((bytes[offset + 3] as number) << 24);
    hash = Math.imul(hash ^ (hash >>> 15) ^ word, HASH_MULTIPLIER);
  }
  for (; offset < end; offset++)
    hash = Math.imul(hash ^ (hash >>> 15) ^ (bytes[offset] as number), HASH_MULTIPLIER);
  return hash >>> (32 - SLOT_BITS);
}
