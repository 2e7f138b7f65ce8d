/**
 * Splits a byte stream into frames.
 *
 * Frames are read in place. Only a frame that spans chunks is copied, into a buffer of its own size. One `Frame` object
 * is reused, so its fields are valid only during the callback.
 */
import { FRAME_BYTES_MAX, FRAME_HEADER_BYTES, readUint31 } from './protocol.ts';

/** The current frame. Its payload is bytes[start, end). */
export class Frame {
  bytes: Uint8Array = NO_BYTES;
  start = 0;
  end = 0;
  type = 0;
  flags = 0;
  streamId = 0;
}

/** Consumes as many frames from `offset` as it can. Returns the offset of the first frame that it did not consume. */
export type FastPath = (bytes: Uint8Array, offset: number) => number;

export interface FrameListener {
  /** Return false to stop reading and discard the rest of the chunk. */
  onFrame(frame: Frame): boolean;
  /** Called if a frame declares more than FRAME_BYTES_MAX bytes. Reading has stopped. */
  onOversize(frame: Frame): void;
}

const NO_BYTES = new Uint8Array(0);

export class FrameReader {
  /** Set only during overload. The reader tries it before each frame. Frames that it consumes skip `onFrame`. */
  fastPath: FastPath | null = null;
  readonly #listener: FrameListener;
  readonly #frame = new Frame();
  /**
   * Buffers an incomplete frame. It grows to the size of the frame once the header is complete. It is a Buffer like the
   * chunks, or the first split frame of a flood would make V8 discard the optimized code that reads frames.
   */
  #partial: Uint8Array = NO_BYTES;
  #bufferedBytes = 0;
  #splitFrameCount = 0;
  #isPauseRequested = false;

  constructor(listener: FrameListener) {
    this.#listener = listener;
  }

  /** True while a frame is incomplete. */
  get isInsideFrame(): boolean {
    return this.#bufferedBytes > 0;
  }

  /** How many frames have spanned chunks. */
  get splitFrameCount(): number {
    return this.#splitFrameCount;
  }

  /** Stops reading after the current frame. The caller passes the rest of the chunk again later. */
  pause(): void {
    this.#isPauseRequested = true;
  }

  /** Returns the offset at which reading stopped: the end of the chunk, unless paused. */
  read(chunk: Uint8Array, start: number): number {
    const end = chunk.length;
    let offset = start;
    if (this.#bufferedBytes > 0) {
      offset = this.#completePartial(chunk, offset);
      if (offset < 0) return end;
    }
    while (end - offset >= FRAME_HEADER_BYTES && !this.#isPauseRequested) {
      if (this.fastPath !== null) {
        const next = this.fastPath(chunk, offset);
        if (next > offset) {
          offset = next;
          continue;
        }
      }
      const length = this.#parseHeader(chunk, offset);
      if (length < 0) return end;
      const next = offset + FRAME_HEADER_BYTES + length;
      if (next > end) break;
      if (!this.#deliver(chunk, offset + FRAME_HEADER_BYTES, next)) return end;
      offset = next;
    }
    if (this.#isPauseRequested) {
      this.#isPauseRequested = false;
      return offset;
    }
    if (offset < end) this.#bufferRemainder(chunk, offset);
    return end;
  }

  /** Continues the buffered frame. Returns the offset after it, or -1 if there is nothing more to read. */
  #completePartial(chunk: Uint8Array, start: number): number {
    let offset = start;
    if (this.#bufferedBytes < FRAME_HEADER_BYTES) {
      offset = this.#fill(chunk, offset, FRAME_HEADER_BYTES);
      if (this.#bufferedBytes < FRAME_HEADER_BYTES) return -1;
      if (this.#resizePartial() < 0) return -1;
    }
    const { length } = this.#partial;
    offset = this.#fill(chunk, offset, length);
    if (this.#bufferedBytes < length) return -1;
    const frameBytes = this.#partial;
    this.#parseHeader(frameBytes, 0);
    this.#partial = NO_BYTES;
    this.#bufferedBytes = 0;
    return this.#deliver(frameBytes, FRAME_HEADER_BYTES, length) ? offset : -1;
  }

  /** Fills the buffer up to `target` bytes and returns the new offset in the chunk. */
  #fill(chunk: Uint8Array, offset: number, target: number): number {
    const count = Math.min(target - this.#bufferedBytes, chunk.length - offset);
    this.#partial.set(chunk.subarray(offset, offset + count), this.#bufferedBytes);
    this.#bufferedBytes += count;
    return offset + count;
  }

  /** Buffers the incomplete frame at the end of the chunk. */
  #bufferRemainder(chunk: Uint8Array, offset: number): void {
    const rest = chunk.length - offset;
    this.#splitFrameCount++;
    this.#partial = Buffer.alloc(FRAME_HEADER_BYTES);
    this.#bufferedBytes = 0;
    const next = this.#fill(chunk, offset, Math.min(rest, FRAME_HEADER_BYTES));
    if (rest < FRAME_HEADER_BYTES || this.#resizePartial() < 0) return;
    this.#fill(chunk, next, this.#partial.length);
  }

  /** Resizes the buffer to the frame that its header declares. Returns -1 if the frame is too large. */
  #resizePartial(): number {
    const length = this.#parseHeader(this.#partial, 0);
    if (length < 0) return length;
    const frameBytes = Buffer.alloc(FRAME_HEADER_BYTES + length);
    frameBytes.set(this.#partial.subarray(0, FRAME_HEADER_BYTES));
    this.#partial = frameBytes;
    return length;
  }

  /** Parses a frame header into `#frame`. Returns the payload length, or -1 if the frame is too large. */
  #parseHeader(bytes: Uint8Array, offset: number): number {
    const frame = this.#frame;
    const length =
      ((bytes[offset] as number) << 16) |
      ((bytes[offset + 1] as number) << 8) |
      (bytes[offset + 2] as number);
    frame.type = bytes[offset + 3] as number;
    frame.flags = bytes[offset + 4] as number;
    frame.streamId = readUint31(bytes, offset + 5);
    if (length <= FRAME_BYTES_MAX) return length;
    this.#listener.onOversize(frame);
    return -1;
  }

  #deliver(bytes: Uint8Array, start: number, end: number): boolean {
    const frame = this.#frame;
    frame.bytes = bytes;
    frame.start = start;
    frame.end = end;
    const shouldContinue = this.#listener.onFrame(frame);
    // Drops the reference, so that the transport's chunk can be collected.
    frame.bytes = NO_BYTES;
    return shouldContinue;
  }
}
