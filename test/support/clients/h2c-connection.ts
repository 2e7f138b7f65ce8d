/**
 * A low-overhead plaintext HTTP/2 connection for unary gRPC calls to one method. Requests are encoded in advance, and
 * all calls between two flushes share one write. It respects the server's stream limit and connection window, and does
 * not support padding, push or CONTINUATION.
 */
import { connect, type Socket } from 'node:net';
import { HpackDecoder } from '../../../src/protocol/http2/hpack/decoder.ts';
import { FieldList } from '../field-list.ts';
import { type Fields, frame, message, PREFACE, settings, windowUpdate } from './http2-frames.ts';

/** The stream was reset: the call has no gRPC status. */
export const STREAM_RESET = -1;

export interface CallListener {
  /** Receives a complete response message. The buffer is valid only during the callback. */
  readonly onMessage: (stream: number, onMessage: Buffer) => void;
  /** Receives the gRPC status of a finished call, or STREAM_RESET. */
  readonly onEnd: (stream: number, status: number) => void;
  /** Called after each read has been processed, which is the time to flush new calls. */
  readonly onReadComplete: () => void;
  /** The connection has closed or failed. Calls in flight get no further callbacks. */
  readonly onClose: (reason: string) => void;
}

/** The HPACK-encoded request headers of one connection. */
export interface HeaderBlocks {
  readonly first: Uint8Array;
  /** The blocks of the later calls, which repeat. */
  readonly cycle: readonly Uint8Array[];
}

export interface ConnectionOptions {
  /** Defaults to 127.0.0.1. */
  readonly host?: string;
  readonly port: number;
  /** `/package.Service/Method`. */
  readonly path: string;
  /** Request messages without the gRPC prefix. `call` takes an index into this array. */
  readonly messages: readonly Uint8Array[];
  /** Extra headers for every call, such as grpc-timeout. */
  readonly fields?: Fields;
  /** Replaces the headers that `path` and `fields` would give. */
  readonly headers?: HeaderBlocks | undefined;
  /** The connection fails after this long without traffic. Defaults to 10 s. */
  readonly idleTimeoutMs?: number;
}

const FRAME_HEADER_BYTES = 9;
/** The offset of the stream ID in a frame. */
const STREAM_ID_OFFSET = 5;
const GRPC_PREFIX_BYTES = 5;
const FrameType = {
  DATA: 0,
  HEADERS: 1,
  RST_STREAM: 3,
  SETTINGS: 4,
  PING: 6,
  GOAWAY: 7,
  WINDOW_UPDATE: 8,
} as const;
const Setting = { HEADER_TABLE_SIZE: 1, STREAMS_MAX: 3 } as const;
const END_STREAM = 0x1;
const ACK = 0x1;
const END_HEADERS = 0x4;
/** RFC 9113, section 6.9.2. */
const INITIAL_WINDOW = 65_535;
/** The largest possible window. No test receives that much, so the window is never replenished. */
const WINDOW_MAX = 2 ** 31 - 1;
const IDLE_TIMEOUT_MS_DEFAULT = 10_000;
const FIELD_BYTES_MAX = 1 << 16;
/** Used if the trailers have no grpc-status. */
const STATUS_UNKNOWN = 2;

/** Caches DATA frames for all connections. The stream ID is filled in when a frame is sent. */
const dataFrameCache = new WeakMap<readonly Uint8Array[], readonly Buffer[]>();

export class H2cConnection {
  /** Resolves when the server's first SETTINGS arrive or the connection closes. */
  readonly ready: Promise<void>;
  readonly #listener: CallListener;
  readonly #socket: Socket;
  readonly #headers: HeaderBlocks;
  readonly #bodies: readonly Buffer[];
  /** The bodies of the calls started since the last flush. */
  readonly #pending: Buffer[] = [];
  readonly #bodyBytesMax: number;
  readonly #decoder = new HpackDecoder(0);
  #resolveReady: () => void = () => {};
  #unparsed: Buffer = Buffer.alloc(0);
  #nextStream = 1;
  #firstPending = 1;
  #inFlight = 0;
  #streamsMax = Number.POSITIVE_INFINITY;
  #window = INITIAL_WINDOW;
  #isClosed = false;
  #lastTrailers: Buffer = Buffer.alloc(0);
  #lastStatus = STATUS_UNKNOWN;

  constructor(options: ConnectionOptions, listener: CallListener) {
    this.#listener = listener;
    this.#bodies = getDataFrames(options.messages);
    this.#headers = options.headers ?? encodeHeaderBlocks(options.path, options.fields ?? []);
    this.#bodyBytesMax = this.#bodies.reduce((max, { length }) => Math.max(max, length), 0);
    this.ready = new Promise((resolve) => {
      this.#resolveReady = resolve;
    });
    this.#socket = connect(options.port, options.host ?? '127.0.0.1');
    this.#socket.setNoDelay(true);
    const idleTimeoutMs = options.idleTimeoutMs ?? IDLE_TIMEOUT_MS_DEFAULT;
    this.#socket.setTimeout(idleTimeoutMs, () => this.#fail('no response'));
    this.#socket.on('data', (chunk: Buffer) => this.#read(chunk));
    this.#socket.on('error', (error) => this.#fail(error.message));
    this.#socket.on('close', () => this.#fail('connection closed'));
    // With the server's dynamic table disabled, identical header blocks always decode to the same headers.
    const clientSettings = settings([Setting.HEADER_TABLE_SIZE, 0]);
    const windowFrame = windowUpdate(0, WINDOW_MAX - INITIAL_WINDOW);
    this.#socket.write(Buffer.concat([PREFACE, clientSettings, windowFrame]));
  }

  /** Whether the server's stream limit and window allow another call. */
  get hasCapacity(): boolean {
    return (
      !this.#isClosed && this.#inFlight < this.#streamsMax && this.#window >= this.#bodyBytesMax
    );
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Queues a call for the next flush, and returns its stream ID. */
  call(messageIndex: number): number {
    const stream = this.#nextStream;
    const body = this.#bodies[messageIndex] as Buffer;
    this.#nextStream += 2;
    this.#inFlight += 1;
    this.#window -= body.length - FRAME_HEADER_BYTES;
    this.#pending.push(body);
    return stream;
  }

  /** Sends all queued calls in one write. */
  flush(): void {
    if (this.#pending.length === 0) return;
    let stream = this.#firstPending;
    let length = 0;
    for (const [i, body] of this.#pending.entries())
      length += FRAME_HEADER_BYTES + this.#getHeaderBlock(stream + 2 * i).length + body.length;
    const out = Buffer.allocUnsafe(length);
    let offset = 0;
    for (const body of this.#pending) {
      offset = writeHeadersFrame(this.#getHeaderBlock(stream), stream, out, offset);
      offset = copyFrame(body, stream, out, offset);
      stream += 2;
    }
    this.#firstPending = stream;
    this.#pending.length = 0;
    this.#socket.write(out);
  }

  #getHeaderBlock(stream: number): Uint8Array {
    const { first, cycle } = this.#headers;
    return stream === 1 ? first : (cycle[((stream >>> 1) - 1) % cycle.length] as Uint8Array);
  }

  /** Closes the connection without notifying the listener. */
  close(): void {
    this.#isClosed = true;
    this.#socket.destroy();
  }

  #read(chunk: Buffer): void {
    const bytes = this.#unparsed.length === 0 ? chunk : Buffer.concat([this.#unparsed, chunk]);
    let offset = 0;
    while (bytes.length - offset >= FRAME_HEADER_BYTES && !this.#isClosed) {
      const end = offset + FRAME_HEADER_BYTES + bytes.readUIntBE(offset, 3);
      if (end > bytes.length) break;
      this.#handleFrame(bytes, offset, end);
      offset = end;
    }
    this.#unparsed = bytes.subarray(offset);
    if (!this.#isClosed) this.#listener.onReadComplete();
  }

  #handleFrame(bytes: Buffer, start: number, end: number): void {
    const flags = bytes[start + 4] as number;
    const stream = bytes.readUInt32BE(start + 5);
    const payload = bytes.subarray(start + FRAME_HEADER_BYTES, end);
    switch (bytes[start + 3]) {
      case FrameType.DATA:
        return this.#handleData(stream, payload, flags);
      case FrameType.HEADERS:
        if ((flags & END_HEADERS) === 0) return this.#fail('CONTINUATION frames are not supported');
        if ((flags & END_STREAM) !== 0) this.#endStream(stream, this.#parseStatus(payload));
        return;
      case FrameType.RST_STREAM:
        return this.#endStream(stream, STREAM_RESET);
      case FrameType.SETTINGS:
        return this.#handleSettings(payload, flags);
      case FrameType.PING:
        if ((flags & ACK) === 0) this.#socket.write(frame('PING', 0, ACK, payload));
        return;
      case FrameType.WINDOW_UPDATE:
        if (stream === 0) this.#window += payload.readUInt32BE(0);
        return;
      case FrameType.GOAWAY:
        return this.#fail(`GOAWAY ${payload.subarray(4).toString('latin1')}`);
      default:
    }
  }

  /** Servers send such small messages in one frame, so this client does not reassemble fragments. */
  #handleData(stream: number, payload: Buffer, flags: number): void {
    if (payload.length === 0 && (flags & END_STREAM) !== 0) return;
    const isComplete =
      payload.length >= GRPC_PREFIX_BYTES &&
      payload.readUInt32BE(1) === payload.length - GRPC_PREFIX_BYTES;
    if (!isComplete)
      return this.#fail(`fragmented messages are not supported: received ${payload.length} bytes`);
    this.#listener.onMessage(stream, payload.subarray(GRPC_PREFIX_BYTES));
  }

  #endStream(stream: number, status: number): void {
    this.#inFlight -= 1;
    this.#listener.onEnd(stream, status);
  }

  /** Caches the last result, because most calls have identical trailers. */
  #parseStatus(block: Buffer): number {
    if (block.equals(this.#lastTrailers)) return this.#lastStatus;
    const list = new FieldList(FIELD_BYTES_MAX);
    this.#decoder.decode(block, 0, block.length, list);
    const value = list.fields.find(({ name }) => name === 'grpc-status')?.value;
    this.#lastTrailers = Buffer.from(block);
    this.#lastStatus = value === undefined ? STATUS_UNKNOWN : Number(value);
    return this.#lastStatus;
  }

  #handleSettings(payload: Buffer, flags: number): void {
    if ((flags & ACK) !== 0) return;
    for (let offset = 0; offset < payload.length; offset += 6) {
      const isStreamsMax = payload.readUInt16BE(offset) === Setting.STREAMS_MAX;
      if (isStreamsMax) this.#streamsMax = payload.readUInt32BE(offset + 2);
    }
    this.#socket.write(frame('SETTINGS', 0, ACK));
    this.#resolveReady();
  }

  #fail(reason: string): void {
    if (this.#isClosed) return;
    this.close();
    this.#resolveReady();
    this.#listener.onClose(reason);
  }
}

function getDataFrames(messages: readonly Uint8Array[]): readonly Buffer[] {
  const cached = dataFrameCache.get(messages);
  if (cached !== undefined) return cached;
  const bodies = messages.map((bytes) => frame('DATA', 0, END_STREAM, message(bytes)));
  dataFrameCache.set(messages, bodies);
  return bodies;
}

/** Copies a frame into `out` with the given stream ID, and returns the offset after it. */
function copyFrame(bytes: Buffer, stream: number, out: Buffer, offset: number): number {
  out.set(bytes, offset);
  out.writeUInt32BE(stream, offset + STREAM_ID_OFFSET);
  return offset + bytes.length;
}

/** Returns the offset after the frame. */
function writeHeadersFrame(block: Uint8Array, stream: number, out: Buffer, offset: number): number {
  out.writeUInt32BE((block.length << 8) | FrameType.HEADERS, offset);
  out[offset + 4] = END_HEADERS;
  out.writeUInt32BE(stream, offset + STREAM_ID_OFFSET);
  out.set(block, offset + FRAME_HEADER_BYTES);
  return offset + FRAME_HEADER_BYTES + block.length;
}

/**
 * The first call adds its headers to the HPACK dynamic table (RFC 7541), and later calls refer to them by
 * index. The newest entry has index 62.
 */
function encodeHeaderBlocks(path: string, extraFields: Fields): HeaderBlocks {
  const PSEUDO = [0x83, 0x86]; // :method POST, :scheme http
  const indexedFields: Fields = [
    [':path', path],
    [':authority', '127.0.0.1'],
    ['content-type', 'application/grpc'],
    ['te', 'trailers'],
    ...extraFields,
  ];
  const literals = indexedFields.flatMap(([name, value]) => [
    Buffer.from([0x40]),
    encodeString(name),
    encodeString(value),
  ]);
  return {
    first: Buffer.concat([Buffer.from(PSEUDO), ...literals]),
    cycle: [
      Buffer.from([
        ...PSEUDO,
        ...indexedFields.map((_, i) => 0x80 | (61 + indexedFields.length - i)),
      ]),
    ],
  };
}

/** The string must be shorter than 127 bytes. It is not Huffman-coded. */
function encodeString(value: string): Buffer {
  return Buffer.concat([Buffer.from([value.length]), Buffer.from(value)]);
}
