/**
 * A client that calls this process at startup, so that V8 compiles the request path before real traffic arrives. It
 * behaves like Envoy: a few concurrent calls on one connection, with HPACK-indexed headers after the first call. Using
 * Node's HTTP/2 client instead would cost 20 MB of memory and 20% more CPU time at startup.
 */
import { connect, type Socket } from 'node:net';
import type { DurationMs } from '../../core/time.ts';
import { CLIENT_PREFACE, Flag, FRAME_HEADER_BYTES, FrameType } from '../http2/protocol.ts';
import { encodeFrame, STREAM_ID_OFFSET, WIDE_WINDOWS } from './client-frames.ts';

export interface WarmUpCallOptions {
  readonly port: number;
  readonly host: string;
  readonly path: string;
  /** The request bodies. The calls cycle through this list. */
  readonly messages: readonly Buffer[];
  readonly calls: number;
  readonly inFlight: number;
  readonly timeoutMs: DurationMs;
}

/** `:method: POST` and `:scheme: http` from the HPACK static table. */
const STATIC_HEADERS = Buffer.of(0x83, 0x86);
/** The headers of later calls. They refer to the four fields that the first call adds to the HPACK dynamic table. */
const INDEXED_HEADERS = Buffer.concat([STATIC_HEADERS, Buffer.of(0xc1, 0xc0, 0xbf, 0xbe)]);

/** Resolves when all calls have ended, with any status, or after `timeoutMs`. Never rejects. */
export function sendWarmUpCalls(options: WarmUpCallOptions): Promise<void> {
  return new Promise((resolve) => {
    const socket = connect(options.port, options.host);
    const timer = setTimeout(() => socket.destroy(), options.timeoutMs);
    socket.on('error', () => {});
    socket.on('close', () => {
      clearTimeout(timer);
      resolve();
    });
    new WarmUpClient(socket, options).begin();
  });
}

class WarmUpClient {
  readonly #socket: Socket;
  readonly #options: WarmUpCallOptions;
  #partialFrame: Buffer = Buffer.alloc(0);
  #startedCalls = 0;
  #endedCalls = 0;

  constructor(socket: Socket, options: WarmUpCallOptions) {
    this.#socket = socket;
    this.#options = options;
    socket.on('data', (bytes) => this.#read(bytes));
  }

  begin(): void {
    this.#socket.write(Buffer.concat([CLIENT_PREFACE, WIDE_WINDOWS]));
    for (let i = 0; i < this.#options.inFlight; i += 1) this.#startCall();
  }

  #startCall(): void {
    const { messages, calls } = this.#options;
    if (this.#startedCalls === calls) return;
    const streamId = 2 * this.#startedCalls + 1;
    const message = messages[this.#startedCalls % messages.length] as Buffer;
    const headers = this.#startedCalls === 0 ? this.#encodeFirstHeaders() : INDEXED_HEADERS;
    this.#startedCalls += 1;
    this.#socket.write(
      Buffer.concat([
        encodeFrame(FrameType.HEADERS, Flag.END_HEADERS, streamId, headers),
        encodeFrame(FrameType.DATA, Flag.END_STREAM, streamId, message),
      ]),
    );
  }

  /** Encodes the fields in full. The 0x40 prefix makes the server add each field to its HPACK dynamic table. */
  #encodeFirstHeaders(): Buffer {
    const fields = [
      [':path', this.#options.path],
      [':authority', 'weir'],
      ['content-type', 'application/grpc'],
      ['te', 'trailers'],
    ];
    const literals = fields.flatMap((field) => [
      Buffer.of(0x40),
      ...field.flatMap((text) => [Buffer.of(text.length), Buffer.from(text)]),
    ]);
    return Buffer.concat([STATIC_HEADERS, ...literals]);
  }

  #read(bytes: Buffer): void {
    let rest = Buffer.concat([this.#partialFrame, bytes]);
    while (rest.length >= FRAME_HEADER_BYTES) {
      const end = FRAME_HEADER_BYTES + rest.readUIntBE(0, 3);
      if (rest.length < end) break;
      this.#onFrame(rest.subarray(0, end));
      rest = rest.subarray(end);
    }
    this.#partialFrame = rest;
  }

  #onFrame(bytes: Buffer): void {
    const [type, flags = 0] = bytes.subarray(3, STREAM_ID_OFFSET);
    const isAck = (flags & Flag.ACK) !== 0;
    if (type === FrameType.SETTINGS && !isAck) {
      this.#socket.write(encodeFrame(FrameType.SETTINGS, Flag.ACK, 0));
    } else if (type === FrameType.PING && !isAck) {
      this.#socket.write(
        encodeFrame(FrameType.PING, Flag.ACK, 0, bytes.subarray(FRAME_HEADER_BYTES)),
      );
    } else if (type === FrameType.RST_STREAM || type === FrameType.GOAWAY) this.#onCallEnded();
    else if (type === FrameType.HEADERS && (flags & Flag.END_STREAM) !== 0) this.#onCallEnded();
  }

  #onCallEnded(): void {
    this.#endedCalls += 1;
    if (this.#endedCalls === this.#options.calls) this.#socket.end();
    else this.#startCall();
  }
}
