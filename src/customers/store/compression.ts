/**
 * Compresses records that are read only once or twice, such as the rows of an import. A 512 MiB container fits two sets
 * of a million records, the current one and the next, but not a third uncompressed set.
 *
 * The text is stored as UTF-8, so unpaired surrogates are replaced, as they are in Redis.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { OffHeapText } from './off-heap-text.ts';
import type { Bucket } from './record-bucket.ts';

/**
 * Shorter text is not worth compressing. A set has 4,096 buckets (packed groups of records), so at most 8 MiB stays
 * uncompressed.
 */
const UNCOMPRESSED_BYTES_MAX = 2048;
const INITIAL_BYTES = 256;
/** Neighboring records are similar, so a small compression window suffices and makes zlib calls much cheaper. */
const DEFLATE_OPTIONS = { level: 1, windowBits: 11, memLevel: 4, chunkSize: 2048 } as const;

export function compressBucket(bucket: Bucket): Bucket {
  if (bucket.packed.length <= UNCOMPRESSED_BYTES_MAX) return bucket;
  const compressed = compress(bucket.packed.slice());
  return {
    count: bucket.count,
    digest: bucket.digest,
    get packed() {
      return new OffHeapText(decompress(compressed));
    },
  };
}

/** Collects text and compresses it in blocks. It copies the appended strings, so they can be freed early. */
export class CompressingTextBuilder {
  readonly #compressedBlocks: string[] = [];
  #block = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  #usedBytes = 0;

  append(text: string): void {
    const bytes = Buffer.byteLength(text);
    if (this.#usedBytes + bytes > this.#block.length) this.#makeSpace(bytes);
    this.#usedBytes += this.#block.write(text, this.#usedBytes);
  }

  toString(): string {
    const last = this.#block.toString('utf8', 0, this.#usedBytes);
    return this.#compressedBlocks.map(decompress).join('') + last;
  }

  #makeSpace(bytes: number): void {
    if (this.#usedBytes + bytes > UNCOMPRESSED_BYTES_MAX) {
      this.#compressedBlocks.push(compress(this.#block.subarray(0, this.#usedBytes)));
      this.#usedBytes = 0;
    }
    if (this.#usedBytes + bytes <= this.#block.length) return;
    const larger = Buffer.allocUnsafeSlow(Math.max(bytes, UNCOMPRESSED_BYTES_MAX));
    this.#block.copy(larger, 0, 0, this.#usedBytes);
    this.#block = larger;
  }
}

/** Returns a string, because the Buffer that zlib returns would keep a larger allocation in memory. */
export function compress(input: string | Buffer): string {
  return deflateRawSync(input, DEFLATE_OPTIONS).toString('latin1');
}

export function decompress(compressed: string): string {
  return inflateRawSync(Buffer.from(compressed, 'latin1'), { chunkSize: 4096 }).toString();
}
