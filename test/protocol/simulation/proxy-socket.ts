/** A simulated socket, and the proxy at its other end. Like Envoy, the proxy resets a call when its timeout passes. */
import { EventEmitter } from 'node:events';
import { Flag, FRAME_HEADER_BYTES, FrameType } from '../../../src/protocol/http2/protocol.ts';
import {
  ACK,
  bodyFrame,
  callFields,
  frame,
  message,
  PREFACE,
  settings,
  uint32,
  windowUpdate,
} from '../../support/clients/http2-frames.ts';
import { encodeIndexedLiteral, encodeTracedBlocks } from '../../support/clients/traced-headers.ts';

export interface Outcomes {
  /** Calls that got a decision before their timeout. */
  timely: number;
  shed: number;
  /** Calls that timed out, or found no free stream. */
  late: number;
}

export interface ProxyOptions {
  readonly timeoutMs: number;
  /** Replaces the `grpc-timeout` header, which otherwise states `timeoutMs`. */
  readonly headers: readonly [string, string][] | undefined;
  readonly isTraced: boolean;
  /** Calls that start before this time are left out of `outcomes`. */
  readonly measuredFromMs: number;
  readonly outcomes: Outcomes;
  /** Spends the CPU time of a write, and returns the time. */
  readonly onWrite: () => number;
}

const STREAMS_MAX = 1000;
/** The most that Node reads at once. */
const READ_BYTES_MAX = 65_536;
const BODY = bodyFrame(0, message('x'.repeat(60)));
const RESET = frame('RST_STREAM', 0, 0, uint32(8));
const STREAM_ID_OFFSET = 5;

export class ProxySocket extends EventEmitter {
  readonly destroyed = false;
  readonly writableLength = 0;
  readonly writableNeedDrain = false;
  readonly #options: ProxyOptions;
  readonly #getHeaders: (call: number) => Buffer;
  /** The bytes that the server has not read are #unread[#start, #end). */
  #unread = Buffer.alloc(READ_BYTES_MAX);
  #start = 0;
  #end = 0;
  #isPaused = false;
  readonly #responses: { readonly atMs: number; readonly bytes: Buffer }[] = [];
  /** When each call started, by call number; NaN once it has ended. */
  readonly #startedMs: number[] = [];
  #oldest = 0;
  #open = 0;

  constructor(options: ProxyOptions) {
    super();
    this.#options = options;
    this.#getHeaders = createHeaderSource(options);
    const frames = [PREFACE, settings(), windowUpdate(0, 2 ** 30)];
    for (const bytes of frames) this.#send(bytes);
  }

  get isReadable(): boolean {
    return !this.#isPaused && this.#end > this.#start;
  }

  /** Passes one chunk to the server. */
  deliver(): void {
    const start = this.#start;
    this.#start = Math.min(this.#end, start + READ_BYTES_MAX);
    this.emit('data', Buffer.from(this.#unread.subarray(start, this.#start)));
  }

  write(bytes: Uint8Array): void {
    this.#responses.push({ atMs: this.#options.onWrite(), bytes: Buffer.from(bytes) });
  }

  /** NativeConnection wraps this method, and `write` never calls it. */
  // oxlint-disable-next-line no-underscore-dangle -- Node's stream hook.
  _write(): void {}

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
  }

  startCall(nowMs: number): void {
    if (this.#open === STREAMS_MAX) return this.#count('late', nowMs);
    const call = this.#startedMs.push(nowMs) - 1;
    this.#open++;
    this.#send(this.#getHeaders(call), 2 * call + 1);
    this.#send(BODY, 2 * call + 1);
  }

  /** Reads the responses that have arrived, and resets the calls that have timed out. */
  advance(nowMs: number): void {
    while ((this.#responses[0]?.atMs ?? Infinity) <= nowMs)
      this.#readFrames(this.#responses.shift()?.bytes as Buffer);
    for (; this.#oldest < this.#startedMs.length; this.#oldest++) {
      if (nowMs - (this.#startedMs[this.#oldest] as number) < this.#options.timeoutMs) return;
      if (this.#endCall(this.#oldest, 'late')) this.#send(RESET, 2 * this.#oldest + 1);
    }
  }

  #readFrames(bytes: Buffer): void {
    for (let start = 0, end = 0; start < bytes.length; start = end) {
      end = start + FRAME_HEADER_BYTES + bytes.readUIntBE(start, 3);
      const type = bytes[start + 3];
      const call = bytes.readUInt32BE(start + STREAM_ID_OFFSET) >> 1;
      const endsStream = ((bytes[start + 4] as number) & Flag.END_STREAM) !== 0;
      if (type === FrameType.DATA) this.#endCall(call, 'timely');
      else if (type === FrameType.HEADERS && endsStream) this.#endCall(call, 'shed');
      else if (type === FrameType.RST_STREAM) this.#endCall(call, 'late');
      // The flag ACK has the same bit as END_STREAM.
      else if (type === FrameType.SETTINGS && !endsStream) this.#send(frame('SETTINGS', 0, ACK));
      else if (type === FrameType.PING)
        this.#send(frame('PING', 0, ACK, bytes.subarray(start + FRAME_HEADER_BYTES, end)));
    }
  }

  /** Returns false if the call had already ended. */
  #endCall(call: number, outcome: keyof Outcomes): boolean {
    const startedMs = this.#startedMs[call] as number;
    if (Number.isNaN(startedMs)) return false;
    this.#startedMs[call] = Number.NaN;
    this.#open--;
    this.#count(outcome, startedMs);
    return true;
  }

  #count(outcome: keyof Outcomes, startedMs: number): void {
    if (startedMs >= this.#options.measuredFromMs) this.#options.outcomes[outcome]++;
  }

  #send(bytes: Buffer, streamId = 0): void {
    if (this.#end + bytes.length > this.#unread.length) {
      const larger = Buffer.allocUnsafe(2 * (this.#end - this.#start) + READ_BYTES_MAX);
      this.#end = this.#unread.copy(larger, 0, this.#start, this.#end);
      this.#start = 0;
      this.#unread = larger;
    }
    this.#unread.set(bytes, this.#end);
    if (streamId > 0) this.#unread.writeUInt32BE(streamId, this.#end + STREAM_ID_OFFSET);
    this.#end += bytes.length;
  }
}

/** Returns a function from the call number to the call's HEADERS frame. */
function createHeaderSource(options: ProxyOptions): (call: number) => Buffer {
  const { timeoutMs, isTraced, headers = [['grpc-timeout', `${timeoutMs}m`]] } = options;
  const fields = callFields('/test.Service/Echo', headers);
  const toFrame = (block: Buffer): Buffer => frame('HEADERS', 0, Flag.END_HEADERS, block);
  if (isTraced) {
    const frames = encodeTracedBlocks(fields).map(toFrame);
    return (call) => frames[call % frames.length] as Buffer;
  }
  const first = toFrame(Buffer.concat(fields.map(encodeIndexedLiteral)));
  const later = toFrame(Buffer.from(fields.map((_, i) => 0x80 | (61 + fields.length - i))));
  return (call) => (call === 0 ? first : later);
}
