/**
 * Collects the frames that a connection produces in one event loop callback, so that they are sent in one socket write.
 *
 * The buffer acquires memory for the first frame and gives it up in `take`, so an idle connection holds none. It needs
 * no size limit: the number of streams is capped, and NativeConnection caps the output that the peer has not read.
 */
import { FRAME_HEADER_BYTES } from './protocol.ts';

export interface OutputMemory {
  /** Returns at least `bytesMin` uninitialized bytes. */
  acquire(bytesMin: number): Uint8Array;
  release(bytes: Uint8Array): void;
}

const NO_BYTES = new Uint8Array(0);
/** Up to this size, a loop is faster than `set`. */
const LOOP_BYTES_MAX = 48;

export class OutputBuffer {
  bytes: Uint8Array = NO_BYTES;
  length = 0;
  readonly #memory: OutputMemory;
  readonly #onFirstWrite: () => void;

  /** `onFirstWrite` is called when the buffer becomes nonempty. */
  constructor(memory: OutputMemory, onFirstWrite: () => void) {
    this.#memory = memory;
    this.#onFirstWrite = onFirstWrite;
  }

  /** Ensures capacity for `bytes` more bytes. Call it before writing them. */
  reserve(bytes: number): void {
    const needed = this.length + bytes;
    if (this.length === 0) this.#onFirstWrite();
    if (needed > this.bytes.length) this.#grow(Math.max(needed, this.bytes.length * 2));
  }

  #grow(bytes: number): void {
    const larger = this.#memory.acquire(bytes);
    if (this.length > 0) larger.set(this.bytes.subarray(0, this.length));
    if (this.bytes.length > 0) this.#memory.release(this.bytes);
    this.bytes = larger;
  }

  /** Writes a frame header. `typeAndFlags` is `type << 8 | flags`. */
  putFrameHeader(length: number, typeAndFlags: number, streamId: number): void {
    const { bytes, length: offset } = this;
    bytes[offset] = length >>> 16;
    bytes[offset + 1] = length >>> 8;
    bytes[offset + 2] = length;
    bytes[offset + 3] = typeAndFlags >>> 8;
    bytes[offset + 4] = typeAndFlags;
    bytes[offset + 5] = streamId >>> 24;
    bytes[offset + 6] = streamId >>> 16;
    bytes[offset + 7] = streamId >>> 8;
    bytes[offset + 8] = streamId;
    this.length = offset + FRAME_HEADER_BYTES;
  }

  put(source: Uint8Array): void {
    const { bytes, length: offset } = this;
    const { length } = source;
    if (length > LOOP_BYTES_MAX) bytes.set(source, offset);
    else for (let i = 0; i < length; i++) bytes[offset + i] = source[i] as number;
    this.length = offset + length;
  }

  putUint16(value: number): void {
    this.bytes[this.length++] = value >>> 8;
    this.bytes[this.length++] = value;
  }

  putUint32(value: number): void {
    this.putUint16(value >>> 16);
    this.putUint16(value & 0xffff);
  }

  /**
   * Hands the written bytes to the caller and empties the buffer. The caller must then free them with
   * `OutputMemory.release`.
   */
  take(): Uint8Array {
    const { bytes } = this;
    this.bytes = NO_BYTES;
    this.length = 0;
    return bytes;
  }
}
