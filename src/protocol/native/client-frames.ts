/** HTTP/2 frames for the warm-up client (warm-up-client.ts). */
import { FRAME_HEADER_BYTES, FrameType } from '../http2/protocol.ts';

export const STREAM_ID_OFFSET = 5;
const NO_BYTES = Buffer.alloc(0);

export function encodeFrame(
  type: number,
  flags: number,
  streamId: number,
  payload: Uint8Array = NO_BYTES,
): Buffer {
  const bytes = Buffer.alloc(FRAME_HEADER_BYTES + payload.length);
  bytes.writeUIntBE(payload.length, 0, 3);
  bytes[3] = type;
  bytes[4] = flags;
  bytes.writeUInt32BE(streamId, STREAM_ID_OFFSET);
  bytes.set(payload, FRAME_HEADER_BYTES);
  return bytes;
}

const WINDOW_SIZE_BYTES = [0x3f, 0xff, 0xff, 0xff];
/** Makes the stream and connection windows so large that the client never needs another WINDOW_UPDATE. */
export const WIDE_WINDOWS: Buffer = Buffer.concat([
  encodeFrame(FrameType.SETTINGS, 0, 0, Buffer.of(0, 4, ...WINDOW_SIZE_BYTES)),
  encodeFrame(FrameType.WINDOW_UPDATE, 0, 0, Buffer.of(...WINDOW_SIZE_BYTES)),
]);
