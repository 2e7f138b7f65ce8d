import type { OutputMemory } from '../http2/output-buffer.ts';

/** Fits a few responses, the usual size of one socket write. */
const SMALL_BYTES = 1024;
/** Fits a few hundred responses. */
const LARGE_BYTES = 16_384;
/** The pool keeps up to 1 MiB of each size. */
const SMALL_BUFFERS_MAX = 1024;
const LARGE_BUFFERS_MAX = 64;

/** Output buffers that all connections share. Larger buffers are allocated on demand. */
export class BufferPool implements OutputMemory {
  readonly #small: Uint8Array[] = [];
  readonly #large: Uint8Array[] = [];

  acquire(bytesMin: number): Uint8Array {
    if (bytesMin > LARGE_BYTES) return Buffer.allocUnsafeSlow(bytesMin);
    if (bytesMin > SMALL_BYTES) return this.#large.pop() ?? Buffer.allocUnsafeSlow(LARGE_BYTES);
    return this.#small.pop() ?? Buffer.allocUnsafeSlow(SMALL_BYTES);
  }

  release(bytes: Uint8Array): void {
    const { length } = bytes;
    if (length === SMALL_BYTES && this.#small.length < SMALL_BUFFERS_MAX) this.#small.push(bytes);
    else if (length === LARGE_BYTES && this.#large.length < LARGE_BUFFERS_MAX)
      this.#large.push(bytes);
  }
}
