/**
 * A warm-up client that floods this process at startup. V8 then compiles the overload code
 * before real traffic needs it.
 */
import { connect } from 'node:net';
import { encodeHeaders } from '../http2/hpack/encoder.ts';
import { CLIENT_PREFACE, Flag, FrameType } from '../http2/protocol.ts';
import { EMPTY_SETTINGS, encodeFrame } from './client-frames.ts';

/** A longer flood hardly shortens the recovery from an overload right after a start, which takes about 1 s. */
const CALLS = 100;
const FINAL_PING_PAYLOAD = Buffer.from('weir-end');

/** Resolves when the server has read all calls or the connection has closed. Never rejects. */
export function sendFlood(
  { host, port }: { readonly host: string; readonly port: number },
  path: string,
  message: Buffer,
): Promise<void> {
  return new Promise((resolve) => {
    const socket = connect(port, host);
    socket.on('error', () => {});
    socket.on('close', () => resolve());
    // Acknowledges the server's SETTINGS in advance.
    const settingsFrames = [EMPTY_SETTINGS, encodeFrame(FrameType.SETTINGS, Flag.ACK, 0)];
    socket.write(Buffer.concat([CLIENT_PREFACE, ...settingsFrames]));
    socket.write(encodeCalls(path, message));
    socket.write(encodeFrame(FrameType.PING, 0, 0, FINAL_PING_PAYLOAD));
    socket.on('data', (bytes) => {
      if (bytes.includes(FINAL_PING_PAYLOAD)) socket.destroy();
    });
  });
}

function encodeCalls(path: string, message: Buffer): Buffer {
  const headers = encodeHeaders([
    [':method', 'POST'],
    [':scheme', 'http'],
    [':path', path],
    ['content-type', 'application/grpc'],
    ['grpc-timeout', '20m'],
  ]);
  const streamIds = Array.from({ length: CALLS }, (_, index) => 2 * index + 1);
  return Buffer.concat(
    streamIds.flatMap((streamId) => [
      encodeFrame(FrameType.HEADERS, Flag.END_HEADERS, streamId, headers),
      encodeFrame(FrameType.DATA, Flag.END_STREAM, streamId, message),
    ]),
  );
}
