/**
 * A warm-up client that floods this process at startup. V8 then compiles the overload code (../grpc/overload.ts)
 * before real traffic needs it.
 */
import { connect } from 'node:net';
import { encodeHeaders } from '../http2/hpack/encoder.ts';
import { CLIENT_PREFACE, Flag, FrameType } from '../http2/protocol.ts';
import { EMPTY_SETTINGS, encodeFrame, STREAM_ID_OFFSET } from './client-frames.ts';

const CALLS_PER_BATCH = 400;
const BATCHES = 2;
const FINAL_PING_PAYLOAD = Buffer.from('weir-end');

/** Resolves when the server has read all calls or the connection has closed. Never rejects. */
export function sendFlood(
  { host, port }: { readonly host: string; readonly port: number },
  path: string,
  message: Buffer,
): Promise<void> {
  const batches = new CallBatches(path, message);
  return new Promise((resolve) => {
    const socket = connect(port, host);
    socket.on('error', () => {});
    socket.on('close', () => resolve());
    // Acknowledges the server's SETTINGS in advance.
    const settingsFrames = [EMPTY_SETTINGS, encodeFrame(FrameType.SETTINGS, Flag.ACK, 0)];
    socket.write(Buffer.concat([CLIENT_PREFACE, ...settingsFrames]));
    for (let batch = 0; batch < BATCHES; batch += 1) socket.write(batches.next());
    socket.write(encodeFrame(FrameType.PING, 0, 0, FINAL_PING_PAYLOAD));
    socket.on('data', (bytes) => {
      if (bytes.includes(FINAL_PING_PAYLOAD)) socket.destroy();
    });
  });
}

/** Produces batches of identical calls with new stream IDs. It allocates only short-lived buffers. */
class CallBatches {
  readonly #bytes: Buffer;
  readonly #callBytes: number;
  readonly #dataFrameOffset: number;
  #streamId = 1;

  constructor(path: string, message: Buffer) {
    const fields: [string, string][] = [
      [':method', 'POST'],
      [':scheme', 'http'],
      [':path', path],
      ['content-type', 'application/grpc'],
      ['grpc-timeout', '20m'],
    ];
    const head = encodeFrame(FrameType.HEADERS, Flag.END_HEADERS, 0, encodeHeaders(fields));
    const call = Buffer.concat([head, encodeFrame(FrameType.DATA, Flag.END_STREAM, 0, message)]);
    this.#bytes = Buffer.concat(Array.from({ length: CALLS_PER_BATCH }, () => call));
    this.#callBytes = call.length;
    this.#dataFrameOffset = head.length;
  }

  next(): Buffer {
    const bytes = Buffer.from(this.#bytes);
    for (let offset = 0; offset < bytes.length; offset += this.#callBytes, this.#streamId += 2) {
      bytes.writeUInt32BE(this.#streamId, offset + STREAM_ID_OFFSET);
      bytes.writeUInt32BE(this.#streamId, offset + this.#dataFrameOffset + STREAM_ID_OFFSET);
    }
    return bytes;
  }
}
