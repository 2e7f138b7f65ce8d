/**
 * Immutable text that is stored outside the V8 heap. During an import, a replica holds two sets of up to a million
 * records. As strings, they would nearly fill the heap of a 512 MiB container, and V8 would then compact the heap in
 * pauses of 50 ms or more.
 *
 * Offsets count UTF-16 code units, like string indexes.
 */

const BEYOND_LATIN1 = /[\u0100-\uffff]/;

export class OffHeapText {
  readonly length: number;
  readonly #bytes: Buffer;
  /** Whether each code unit takes two bytes instead of one. */
  readonly #isWide: boolean;

  constructor(text: string) {
    this.length = text.length;
    this.#isWide = BEYOND_LATIN1.test(text);
    // A slice of Node's shared buffer pool would keep the whole pool in memory.
    this.#bytes = Buffer.allocUnsafeSlow(this.#isWide ? 2 * text.length : text.length);
    this.#bytes.write(text, this.#isWide ? 'utf16le' : 'latin1');
  }

  /** Returns a copy, which does not keep this text in memory. */
  slice(start = 0, end = this.length): string {
    return this.#isWide
      ? this.#bytes.toString('utf16le', 2 * start, 2 * end)
      : this.#bytes.toString('latin1', start, end);
  }

  /** Returns the offset of the first `code` at or after `from`, or the length of the text if there is none. */
  findNext(code: number, from: number): number {
    let offset = from;
    while (offset < this.length && this.#readCode(offset) !== code) offset += 1;
    return offset;
  }

  /** Returns the offset of the last `code` at or before `from`, or -1 if there is none. */
  findPrevious(code: number, from: number): number {
    let offset = from;
    while (offset >= 0 && this.#readCode(offset) !== code) offset -= 1;
    return offset;
  }

  /**
   * Compares the text at `start` with `prefix`, in the order of `<` on strings. Returns 0 if `prefix` occurs at
   * `start`, and a negative number if the text sorts before `prefix`.
   */
  compareAt(start: number, prefix: string): number {
    for (let index = 0; index < prefix.length; index += 1) {
      if (start + index >= this.length) return -1;
      const difference = this.#readCode(start + index) - prefix.charCodeAt(index);
      if (difference !== 0) return difference;
    }
    return 0;
  }

  #readCode(offset: number): number {
    const bytes = this.#bytes;
    if (!this.#isWide) return bytes[offset] as number;
    return (bytes[2 * offset] as number) | ((bytes[2 * offset + 1] as number) << 8);
  }
}
