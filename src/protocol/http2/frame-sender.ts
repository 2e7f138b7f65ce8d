/**
 * Writes frames to the output buffer and applies flow control to response bodies.
 *
 * A response that fits the flow-control windows is written as three consecutive frames (headers, body, trailers),
 * without allocation. Any other response waits in its stream's `outbox`.
 */
import type { MonotonicMs } from '../../core/time.ts';
import type { OutputBuffer } from './output-buffer.ts';
import {
  type ErrorCode,
  Flag,
  FRAME_BYTES_MAX,
  FRAME_HEADER_BYTES,
  FrameType,
  INITIAL_WINDOW_BYTES,
  INT31_MAX,
} from './protocol.ts';
import type { Http2Stream, Outbox, ResponseBlocks, StreamSender } from './stream.ts';

// Frame types combined with their flags (`type << 8 | flags`), as `putFrameHeader` expects.
const HEADERS = (FrameType.HEADERS << 8) | Flag.END_HEADERS;
const LAST_HEADERS = HEADERS | Flag.END_STREAM;
const DATA = FrameType.DATA << 8;
const LAST_DATA = DATA | Flag.END_STREAM;
const RST_STREAM = FrameType.RST_STREAM << 8;
const SETTINGS = FrameType.SETTINGS << 8;
const SETTINGS_ACK = SETTINGS | Flag.ACK;
const PING = FrameType.PING << 8;
const GOAWAY = FrameType.GOAWAY << 8;
const WINDOW_UPDATE = FrameType.WINDOW_UPDATE << 8;

/** An HPACK dynamic table size update to 0. */
const TABLE_SIZE_ZERO = 0x20;
const NO_BYTES = new Uint8Array(0);

/** A pre-encoded response. If `message` is empty, only the trailers are sent. */
export interface PreparedResponse extends ResponseBlocks {
  readonly message: Uint8Array;
  /** Called each time the response is sent. */
  readonly onSent?: () => void;
}

/** A placeholder that sends nothing. It is used when the client would time out before a response arrived. */
export const NO_RESPONSE: PreparedResponse = {
  headers: new Uint8Array(0),
  message: new Uint8Array(0),
  trailers: new Uint8Array(0),
};

export interface SenderListener {
  /** Called when the last frame of a response has been written. */
  onResponseSent(stream: Http2Stream): void;
  /** Called when a stream must end without a response. */
  onCanceled(stream: Http2Stream): void;
}

export interface SenderOptions {
  readonly output: OutputBuffer;
  /** Reads the monotonic clock. */
  readonly now: () => MonotonicMs;
}

export class FrameSender implements StreamSender {
  readonly output: OutputBuffer;
  /** The time at which the connection started to read the current chunk. */
  nowMs: MonotonicMs = 0;
  /** The time at which the connection read the chunk before the current one. */
  previousReadMs: MonotonicMs = 0;
  /** The current time. A response can be ready long after `nowMs`. */
  readonly now: () => MonotonicMs;
  /** SETTINGS_INITIAL_WINDOW_SIZE of the peer. */
  initialWindow = INITIAL_WINDOW_BYTES;
  /** Response bytes that are blocked by flow control, across all streams. */
  blockedBytes = 0;
  readonly #listener: SenderListener;
  #connectionWindow = INITIAL_WINDOW_BYTES;
  /** The peer set an HPACK table size, so the next header block must start with a size update (RFC 7541, 4.2). */
  #needsSizeUpdate = false;
  /**
   * Streams that wait only for the connection window, oldest first. Each connection WINDOW_UPDATE scans this set.
   * Streams that wait for their own window are left out, so that a 1-byte update cannot cause a scan of 1,000 streams.
   */
  readonly #blockedStreams = new Set<Http2Stream>();

  constructor({ output, now }: SenderOptions, listener: SenderListener) {
    this.output = output;
    this.now = now;
    this.#listener = listener;
  }

  /** Sends a complete response. Its body is `prefix` followed by `body`, and both are copied. */
  sendResponse(
    stream: Http2Stream,
    blocks: ResponseBlocks,
    prefix: Uint8Array,
    body: Uint8Array,
  ): void {
    if (stream.isClosed) return;
    const length = prefix.length + body.length;
    if (stream.outbox === null && this.#fitsWindows(length, stream.sendWindow)) {
      this.#writeResponse(stream.id, blocks, prefix, body);
      stream.sendWindow -= length;
      this.#listener.onResponseSent(stream);
    } else {
      this.sendHeaders(stream, blocks.headers);
      this.sendData(stream, prefix, body);
      this.end(stream, blocks.trailers);
    }
  }

  /**
   * Sends a complete response to a call on the overload fast path, which creates no Http2Stream. Returns false and
   * sends nothing if the message would be blocked or need several frames.
   */
  sendPrepared(streamId: number, response: PreparedResponse): boolean {
    const { message, trailers } = response;
    if (message.length === 0) {
      this.output.reserve(FRAME_HEADER_BYTES + 1 + trailers.length);
      this.#writeHeaders(streamId, LAST_HEADERS, trailers);
      return true;
    }
    if (this.blockedBytes > 0 || !this.#fitsWindows(message.length, this.initialWindow))
      return false;
    this.#writeResponse(streamId, response, message, NO_BYTES);
    return true;
  }

  /** Sends the headers of a response whose body follows. */
  sendHeaders(stream: Http2Stream, block: Uint8Array): void {
    if (stream.isClosed) return;
    this.output.reserve(FRAME_HEADER_BYTES + 1 + block.length);
    this.#writeHeaders(stream.id, HEADERS, block);
  }

  /** Sends `prefix` and `part` as the next part of the body. Both are copied. */
  sendData(stream: Http2Stream, prefix: Uint8Array, part: Uint8Array): void {
    if (stream.isClosed) return;
    const bytes = new Uint8Array(prefix.length + part.length);
    bytes.set(prefix);
    bytes.set(part, prefix.length);
    const outbox = this.#ensureOutbox(stream);
    outbox.parts.push(bytes);
    outbox.bytes += bytes.length;
    this.blockedBytes += bytes.length;
    this.#drainOutbox(stream, outbox);
  }

  /** Ends the response after its body has been sent. An empty block means no trailers. */
  end(stream: Http2Stream, trailers: Uint8Array): void {
    if (stream.isClosed) return;
    const outbox = this.#ensureOutbox(stream);
    outbox.trailers = trailers;
    this.#drainOutbox(stream, outbox);
  }

  /** Sends a response that consists of a single header block. */
  sendHeadersOnly(stream: Http2Stream, block: Uint8Array): void {
    if (stream.isClosed) return;
    this.output.reserve(FRAME_HEADER_BYTES + 1 + block.length);
    this.#writeHeaders(stream.id, LAST_HEADERS, block);
    this.#listener.onResponseSent(stream);
  }

  /**
   * Resets the stream of a call that missed its deadline. No response is sent, because some clients close the
   * connection if they receive many responses to calls that they have abandoned.
   */
  cancel(stream: Http2Stream): void {
    if (!stream.isClosed) this.#listener.onCanceled(stream);
  }

  /** Discards the blocked data of a closing stream. Call it before `stream.outbox` is cleared. */
  drop(stream: Http2Stream): void {
    if (stream.outbox === null) return;
    this.blockedBytes -= stream.outbox.bytes;
    stream.outbox = null;
    this.#blockedStreams.delete(stream);
  }

  reset(streamId: number, code: ErrorCode): void {
    this.output.reserve(FRAME_HEADER_BYTES + 4);
    this.output.putFrameHeader(4, RST_STREAM, streamId);
    this.output.putUint32(code);
  }

  settings(pairs: readonly (readonly [id: number, value: number])[]): void {
    this.output.reserve(FRAME_HEADER_BYTES + 6 * pairs.length);
    this.output.putFrameHeader(6 * pairs.length, SETTINGS, 0);
    for (const [id, value] of pairs) {
      this.output.putUint16(id);
      this.output.putUint32(value);
    }
  }

  acknowledgeSettings(): void {
    this.output.reserve(FRAME_HEADER_BYTES);
    this.output.putFrameHeader(0, SETTINGS_ACK, 0);
  }

  ping(payload: Uint8Array, isAck: boolean): void {
    this.output.reserve(FRAME_HEADER_BYTES + 8);
    this.output.putFrameHeader(8, isAck ? PING | Flag.ACK : PING, 0);
    this.output.put(payload);
  }

  /** `text` is the debug data. It must be short and ASCII. */
  goAway(lastId: number, code: ErrorCode, text: string): void {
    this.output.reserve(FRAME_HEADER_BYTES + 8 + text.length);
    this.output.putFrameHeader(8 + text.length, GOAWAY, 0);
    this.output.putUint32(lastId);
    this.output.putUint32(code);
    this.output.put(Uint8Array.from(text, (character) => character.charCodeAt(0)));
  }

  /** Stream ID 0 updates the connection window. */
  sendWindowUpdate(streamId: number, bytes: number): void {
    this.output.reserve(FRAME_HEADER_BYTES + 4);
    this.output.putFrameHeader(4, WINDOW_UPDATE, streamId);
    this.output.putUint32(bytes);
  }

  /** Call when the peer sends SETTINGS_HEADER_TABLE_SIZE. */
  onPeerTableSize(): void {
    this.#needsSizeUpdate = true;
  }

  /** Returns false if the window overflows. */
  increaseConnectionWindow(bytes: number): boolean {
    this.#connectionWindow += bytes;
    if (this.#connectionWindow > INT31_MAX) return false;
    this.#drainAll();
    return true;
  }

  /** Returns false if the window overflows. */
  increaseStreamWindow(stream: Http2Stream, bytes: number): boolean {
    stream.sendWindow += bytes;
    if (stream.sendWindow > INT31_MAX) return false;
    if (stream.outbox !== null) this.#drainOutbox(stream, stream.outbox);
    return true;
  }

  /** Sends what the windows allow, in the order in which the streams were blocked. */
  #drainAll(): void {
    for (const stream of this.#blockedStreams) {
      if (this.#connectionWindow <= 0) return;
      if (stream.outbox !== null) this.#drainOutbox(stream, stream.outbox);
    }
  }

  /** Returns true if a body of this length can be sent now, in one frame. */
  #fitsWindows(length: number, streamWindow: number): boolean {
    return length <= FRAME_BYTES_MAX && length <= this.#connectionWindow && length <= streamWindow;
  }

  /** Writes the three frames of a response that fits the windows. */
  #writeResponse(
    id: number,
    { headers, trailers }: ResponseBlocks,
    prefix: Uint8Array,
    body: Uint8Array,
  ): void {
    const { output } = this;
    const length = prefix.length + body.length;
    output.reserve(3 * FRAME_HEADER_BYTES + 1 + headers.length + length + trailers.length);
    this.#writeHeaders(id, HEADERS, headers);
    output.putFrameHeader(length, DATA, id);
    output.put(prefix);
    output.put(body);
    output.putFrameHeader(trailers.length, LAST_HEADERS, id);
    output.put(trailers);
    this.#connectionWindow -= length;
  }

  #writeHeaders(streamId: number, typeAndFlags: number, block: Uint8Array): void {
    const { output } = this;
    if (this.#needsSizeUpdate) {
      this.#needsSizeUpdate = false;
      output.putFrameHeader(block.length + 1, typeAndFlags, streamId);
      output.bytes[output.length++] = TABLE_SIZE_ZERO;
    } else {
      output.putFrameHeader(block.length, typeAndFlags, streamId);
    }
    output.put(block);
  }

  #ensureOutbox(stream: Http2Stream): Outbox {
    if (stream.outbox !== null) return stream.outbox;
    const nowMs = this.now();
    const outbox = {
      parts: [],
      offset: 0,
      bytes: 0,
      trailers: null,
      blockedSinceMs: nowMs,
      lastProgressMs: nowMs,
    };
    stream.outbox = outbox;
    return outbox;
  }

  #drainOutbox(stream: Http2Stream, outbox: Outbox): void {
    for (let part = outbox.parts[0]; part !== undefined; part = outbox.parts[0]) {
      const remaining = part.length - outbox.offset;
      const length = Math.min(
        remaining,
        FRAME_BYTES_MAX,
        this.#connectionWindow,
        stream.sendWindow,
      );
      if (length <= 0 && remaining > 0) {
        // A stream that is blocked by its own window resumes in `increaseStreamWindow`.
        if (stream.sendWindow > 0) this.#blockedStreams.add(stream);
        else this.#blockedStreams.delete(stream);
        return;
      }
      this.#sendPart(stream, outbox, part.subarray(outbox.offset, outbox.offset + length));
      if (length < remaining) continue;
      outbox.parts.shift();
      outbox.offset = 0;
    }
    this.#blockedStreams.delete(stream);
    stream.outbox = null;
    if (outbox.trailers === null) return;
    this.#sendEnd(stream.id, outbox.trailers);
    this.#listener.onResponseSent(stream);
  }

  #sendPart(stream: Http2Stream, outbox: Outbox, bytes: Uint8Array): void {
    const { length } = bytes;
    this.output.reserve(FRAME_HEADER_BYTES + length);
    this.output.putFrameHeader(length, DATA, stream.id);
    this.output.put(bytes);
    this.#connectionWindow -= length;
    stream.sendWindow -= length;
    outbox.offset += length;
    outbox.bytes -= length;
    outbox.lastProgressMs = this.now();
    this.blockedBytes -= length;
  }

  #sendEnd(streamId: number, trailers: Uint8Array): void {
    this.output.reserve(FRAME_HEADER_BYTES + 1 + trailers.length);
    if (trailers.length > 0) this.#writeHeaders(streamId, LAST_HEADERS, trailers);
    else this.output.putFrameHeader(0, LAST_DATA, streamId);
  }
}

/** Pass to `end` for a response without trailers. */
export const NO_TRAILERS = NO_BYTES;
