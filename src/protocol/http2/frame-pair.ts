/** Recognizes the usual form of a unary call: one HEADERS frame directly followed by one complete DATA frame. */
import { Flag, FRAME_BYTES_MAX, FRAME_HEADER_BYTES, FrameType, readUint31 } from './protocol.ts';

export class FramePair {
  streamId = 0;
  /** The header block is bytes[headStart, headEnd), the body bytes[bodyStart, bodyEnd). */
  headStart = 0;
  headEnd = 0;
  bodyStart = 0;
  bodyEnd = 0;

  /** Returns false if no such pair starts at `offset`. The fields are then meaningless. */
  read(bytes: Uint8Array, offset: number): boolean {
    if (bytes.length - offset <= 2 * FRAME_HEADER_BYTES || !isPlainHeadersFrame(bytes, offset))
      return false;
    this.streamId = readUint31(bytes, offset + 5);
    this.headStart = offset + FRAME_HEADER_BYTES;
    this.headEnd = this.headStart + readLength(bytes, offset);
    this.bodyStart = this.headEnd + FRAME_HEADER_BYTES;
    return this.bodyStart <= bytes.length && this.#readBody(bytes, this.headEnd);
  }

  #readBody(bytes: Uint8Array, offset: number): boolean {
    const isFinalData =
      bytes[offset] === 0 &&
      bytes[offset + 3] === FrameType.DATA &&
      bytes[offset + 4] === Flag.END_STREAM &&
      readUint31(bytes, offset + 5) === this.streamId;
    const length = readLength(bytes, offset);
    this.bodyEnd = this.bodyStart + length;
    return isFinalData && length <= FRAME_BYTES_MAX && this.bodyEnd <= bytes.length;
  }
}

/** Reads the length of a frame whose first byte is 0. */
function readLength(bytes: Uint8Array, offset: number): number {
  return ((bytes[offset + 1] as number) << 8) | (bytes[offset + 2] as number);
}

/** Matches a HEADERS frame of a valid size whose only flag is END_HEADERS. */
function isPlainHeadersFrame(bytes: Uint8Array, offset: number): boolean {
  return (
    bytes[offset] === 0 &&
    readLength(bytes, offset) <= FRAME_BYTES_MAX &&
    bytes[offset + 3] === FrameType.HEADERS &&
    bytes[offset + 4] === Flag.END_HEADERS
  );
}
