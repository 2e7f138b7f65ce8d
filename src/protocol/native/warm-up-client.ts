/**
 * A client that calls this process at startup, so that V8 compiles the request path before real traffic arrives. It
 * behaves like one of Envoy's connections. Using Node's HTTP/2 client instead would cost 20 MB of memory and 20% more
 * CPU time at startup.
 */
import { connect, type Socket } from 'node:net';
import type { DurationMs } from '../../core/time.ts';
import { encodeHeaders } from '../http2/hpack/encoder.ts';
import {
  CLIENT_PREFACE,
  ErrorCode,
  Flag,
  FRAME_HEADER_BYTES,
  FrameType,
} from '../http2/protocol.ts';
import { encodeFrame, STREAM_ID_OFFSET, WIDE_WINDOWS } from './client-frames.ts';

/** The calls of one connection. */
export interface CallPattern {
  readonly calls: number;
  readonly inFlight: number;
  /** The `grpc-timeout` of each call. */
  readonly timeoutMs: DurationMs;
  /** Each call has a new trace ID, which changes the server's HPACK table. */
  readonly isTraced?: boolean;
  /** Some calls are reset before their response, as when Envoy times out. */
  readonly cancels?: boolean;
}

export interface WarmUpTarget {
  readonly port: number;
  readonly host: string;
  readonly path: string;
  /** The request bodies. The calls cycle through this list. */
  readonly messages: readonly Buffer[];
  /** Closes the connection, however many calls are left. */
  readonly signal: AbortSignal;
}

/** The three fields that the first call adds to the HPACK dynamic table. */
const INDEXES = Buffer.of(0xc0, 0xbf, 0xbe);
const CANCEL = Buffer.of(0, 0, 0, ErrorCode.CANCEL);
/** With `cancels`, one call in this many is reset. */
const CANCEL_INTERVAL = 3;

/** Resolves when all calls have ended, with any status, or the connection has closed. Never rejects. */
export function sendWarmUpCalls(target: WarmUpTarget, pattern: CallPattern): Promise<void> {
  const { port, host, signal } = target;
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const socket = connect({ port, host, signal, noDelay: true });
    socket.on('error', () => {});
    socket.on('close', () => resolve());
    new WarmUpClient(socket, target, pattern).begin();
  });
}

class WarmUpClient {
  readonly #socket: Socket;
  readonly #messages: readonly Buffer[];
  readonly #pattern: CallPattern;
  /** The header block that spells out every field. */
  readonly #literalHeaders: Buffer;
  /** The header block of later calls, which refers to the first call's fields. */
  readonly #indexedHeaders: Buffer;
  readonly #openStreams = new Set<number>();
  #output: Uint8Array[] = [];
  #partialFrame: Buffer = Buffer.alloc(0);
  #startedCalls = 0;

  constructor(socket: Socket, { path, messages }: WarmUpTarget, pattern: CallPattern) {
    this.#socket = socket;
    this.#messages = messages;
    this.#pattern = pattern;
    // Envoy spells out the path in every call.
    const start = encodeHeaders([
      [':method', 'POST'],
      [':scheme', 'http'],
      [':path', path],
      ['content-type', 'application/grpc'],
    ]);
    this.#indexedHeaders = Buffer.concat([start, INDEXES]);
    this.#literalHeaders = Buffer.concat([
      start,
      encodeTableEntry('te', 'trailers'),
      encodeTableEntry('grpc-timeout', `${pattern.timeoutMs}m`),
      encodeTableEntry('x-envoy-internal', 'true'),
    ]);
    socket.on('data', (bytes: Buffer) => this.#read(bytes));
  }

  /** The server's SETTINGS then start the first calls. */
  begin(): void {
    this.#socket.write(Buffer.concat([CLIENT_PREFACE, WIDE_WINDOWS]));
  }

  #read(bytes: Buffer): void {
    const input = Buffer.concat([this.#partialFrame, bytes]);
    let start = 0;
    while (start + FRAME_HEADER_BYTES <= input.length) {
      const end = start + FRAME_HEADER_BYTES + input.readUIntBE(start, 3);
      if (end > input.length) break;
      this.#onFrame(input.subarray(start, end));
      start = end;
    }
    this.#partialFrame = input.subarray(start);
    if (!this.#socket.writableEnded) this.#send();
  }

  #onFrame(frame: Buffer): void {
    const type = frame[3];
    const flags = frame[4] as number;
    const isAck = (flags & Flag.ACK) !== 0;
    if (type === FrameType.SETTINGS && !isAck) {
      this.#output.push(encodeFrame(FrameType.SETTINGS, Flag.ACK, 0));
    } else if (type === FrameType.PING && !isAck) {
      const payload = frame.subarray(FRAME_HEADER_BYTES);
      this.#output.push(encodeFrame(FrameType.PING, Flag.ACK, 0, payload));
    } else if (type === FrameType.GOAWAY) {
      this.#socket.end();
    } else if (
      type === FrameType.RST_STREAM ||
      (type === FrameType.HEADERS && (flags & Flag.END_STREAM) !== 0)
    ) {
      this.#openStreams.delete(frame.readUInt32BE(STREAM_ID_OFFSET));
    }
  }

  /** Replaces the calls that have ended, in one write. */
  #send(): void {
    const { calls, inFlight } = this.#pattern;
    while (this.#openStreams.size < inFlight && this.#startedCalls < calls) this.#startCall();
    if (this.#output.length > 0) this.#socket.write(Buffer.concat(this.#output));
    this.#output = [];
    if (this.#openStreams.size === 0) this.#socket.end();
  }

  #startCall(): void {
    const call = this.#startedCalls++;
    const streamId = 2 * call + 1;
    const message = this.#messages[call % this.#messages.length];
    this.#output.push(
      encodeFrame(FrameType.HEADERS, Flag.END_HEADERS, streamId, this.#encodeHeaders(call)),
      encodeFrame(FrameType.DATA, Flag.END_STREAM, streamId, message),
    );
    this.#openStreams.add(streamId);
    const previous = streamId - 2;
    const isCanceling = this.#pattern.cancels === true && call % CANCEL_INTERVAL === 0;
    if (isCanceling && this.#openStreams.delete(previous))
      this.#output.push(encodeFrame(FrameType.RST_STREAM, 0, previous, CANCEL));
  }

  #encodeHeaders(call: number): Buffer {
    if (this.#pattern.isTraced !== true)
      return call === 0 ? this.#literalHeaders : this.#indexedHeaders;
    const traceId = encodeTableEntry('x-b3-traceid', String(call).padStart(32, '0'));
    return Buffer.concat([this.#literalHeaders, traceId]);
  }
}

/** Encodes a field that the server adds to its HPACK dynamic table. The static table must not have its name. */
function encodeTableEntry(name: string, value: string): Uint8Array {
  return encodeHeaders([[name, value]]).fill(0x40, 0, 1);
}
