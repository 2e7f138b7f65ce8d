/** Turns HEADERS, CONTINUATION, DATA and RST_STREAM frames into requests. */

import type { ConnectionState } from './connection-state.ts';
import { Flood } from './flood-guard.ts';
import { FramePair } from './frame-pair.ts';
import type { FastPath, Frame } from './frame-reader.ts';
import { NO_RESPONSE, type PreparedResponse } from './frame-sender.ts';
import { HeaderBlockReader } from './header-block-reader.ts';
import {
  ErrorCode,
  Flag,
  FRAME_HEADER_BYTES,
  FrameType,
  INITIAL_WINDOW_BYTES,
  INT31_MAX,
  readUint31,
} from './protocol.ts';
import { CloseReason } from './recent-streams.ts';
import type { RequestHead } from './request-head.ts';
import { Http2Stream, type StreamOwner } from './stream.ts';

export interface RequestListener {
  /** Called for a well-formed request. The returned owner receives the body. */
  onRequest(stream: Http2Stream, head: RequestHead): StreamOwner;
  /** `findPreparedResponse` is called only while this is true. */
  readonly isOverloaded?: boolean;
  /** Returns a pre-encoded response to the request with the body bytes[start, end), or null to serve it normally. */
  findPreparedResponse?(
    head: RequestHead,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): PreparedResponse | null;
}

/** The size of the priority fields in a HEADERS frame: the stream dependency and the weight. */
const PRIORITY_BYTES = 5;
const RESET_BYTES = FRAME_HEADER_BYTES + 4;
/** A receive window is replenished when half of it is used. */
const REPLENISH_DIVISOR = 2;

export class RequestFrames {
  readonly blocks: HeaderBlockReader;
  readonly #pair = new FramePair();
  readonly #state: ConnectionState;
  readonly #listener: RequestListener;
  #receiveWindow: number = INITIAL_WINDOW_BYTES;
  /** Whether the HEADERS frame that began the incomplete header block had END_STREAM. */
  #endsStream = false;
  #isPeerEnvoy = false;

  constructor(state: ConnectionState, listener: RequestListener) {
    this.#state = state;
    this.#listener = listener;
    this.blocks = new HeaderBlockReader(state);
  }

  /** Raises the connection's receive window to its configured size. */
  openWindow(): void {
    const increment = this.#state.limits.connectionWindowBytes - this.#receiveWindow;
    if (increment <= 0) return;
    this.#receiveWindow += increment;
    this.#state.sender.sendWindowUpdate(0, increment);
  }

  /**
   * The overload fast path. It handles one call that consists of a HEADERS and a DATA frame, or one late reset. With a
   * prepared response, it creates no Http2Stream and needs a third of the usual CPU time.
   */
  readonly readFastPath: FastPath = (bytes, offset) => {
    const state = this.#state;
    if (this.blocks.streamId > 0 || state.lastIdAccepted !== INT31_MAX) return offset;
    const end =
      bytes[offset + 3] === FrameType.RST_STREAM
        ? this.#readLateReset(bytes, offset)
        : this.#readCall(bytes, offset);
    return state.isFinished ? bytes.length : end;
  };

  #readCall(bytes: Uint8Array, offset: number): number {
    const { streams, sender, counters, guard } = this.#state;
    const pair = this.#pair;
    if (!pair.read(bytes, offset)) return offset;
    const { streamId, headStart, headEnd, bodyStart, bodyEnd } = pair;
    const isNewStream = (streamId & 1) === 1 && streamId > streams.lastId;
    if (!isNewStream || bodyEnd - bodyStart > this.#receiveWindow) return offset;
    const head = this.blocks.readHead(bytes, headStart, headEnd);
    if (head === undefined) return headEnd;
    if (head?.isFromEnvoy === true) this.#isPeerEnvoy = true;
    const response =
      head === null || head.contentLength >= 0
        ? null
        : (this.#listener.findPreparedResponse?.(head, bytes, bodyStart, bodyEnd) ?? null);
    if (
      response === null ||
      !(response === NO_RESPONSE || sender.sendPrepared(streamId, response))
    ) {
      // Decoding may have changed the HPACK table, so the normal path must not read the HEADERS frame again.
      this.#onRequest(streamId, head, false);
      return headEnd;
    }
    response.onSent?.();
    streams.lastId = streamId;
    counters.streamsOpened++;
    counters.streamsClosed++;
    guard.countRequest();
    this.#consumeWindow(bodyEnd - bodyStart);
    return bodyEnd;
  }

  /** Consumes the frame if it resets a closed stream. Once clients start to time out, most frames are such resets. */
  #readLateReset(bytes: Uint8Array, offset: number): number {
    const { streams } = this.#state;
    const isComplete = bytes.length - offset >= RESET_BYTES && bytes[offset + 2] === 4;
    if (!isComplete || bytes[offset + 1] !== 0 || bytes[offset] !== 0) return offset;
    const id = readUint31(bytes, offset + 5);
    if (id === 0 || id > streams.lastId || streams.get(id) !== undefined) return offset;
    this.#handleReset(undefined, id, readUint31(bytes, offset + FRAME_HEADER_BYTES));
    return offset + RESET_BYTES;
  }

  onHeaders(frame: Frame): void {
    const id = frame.streamId;
    if (id % 2 === 0) {
      this.#state.fail(ErrorCode.PROTOCOL_ERROR, 'HEADERS on an even stream ID (RFC 9113, 5.1.1)');
      return;
    }
    if (!this.#stripHeadersFrame(frame)) return;
    const endsStream = (frame.flags & Flag.END_STREAM) !== 0;
    const isRequest = id > this.#state.streams.lastId;
    const { blocks } = this;
    if ((frame.flags & Flag.END_HEADERS) === 0) {
      this.#endsStream = endsStream;
      blocks.begin(frame, isRequest);
    } else if (isRequest) {
      const head = blocks.readHead(frame.bytes, frame.start, frame.end);
      if (head !== undefined) this.#onRequest(id, head, endsStream);
    } else if (blocks.readTrailers(frame.bytes, frame.start, frame.end)) {
      this.#onTrailers(id, endsStream);
    }
  }

  onContinuation(frame: Frame): void {
    const { blocks } = this;
    const id = frame.streamId;
    blocks.readContinuation(frame);
    if (this.#state.isFinished || (frame.flags & Flag.END_HEADERS) === 0 || !blocks.end()) return;
    if (id > this.#state.streams.lastId) this.#onRequest(id, blocks.takeHead(), this.#endsStream);
    else this.#onTrailers(id, this.#endsStream);
  }

  onData(frame: Frame): void {
    const state = this.#state;
    const id = frame.streamId;
    if (id === 0) {
      state.fail(ErrorCode.PROTOCOL_ERROR, 'DATA on stream 0 (RFC 9113, 6.1)');
      return;
    }
    const length = frame.end - frame.start;
    if (!this.#consumeWindow(length) || !this.#stripPadding(frame)) return;
    if (frame.start === frame.end && (frame.flags & Flag.END_STREAM) === 0) {
      state.countFlood(Flood.EMPTY_DATA);
      if (state.isFinished) return;
    }
    const stream = state.streams.get(id);
    if (stream === undefined) this.#onDataWithoutStream(id);
    else if (stream.isRequestComplete)
      state.failStream(id, ErrorCode.STREAM_CLOSED, AFTER_END_STREAM_MESSAGE);
    else this.#onBody(stream, frame, length);
  }

  onReset(frame: Frame): void {
    const state = this.#state;
    const id = frame.streamId;
    if (frame.end - frame.start !== 4) {
      state.fail(ErrorCode.FRAME_SIZE_ERROR, 'RST_STREAM with an invalid length (RFC 9113, 6.4)');
    } else if (id === 0 || (id > state.streams.lastId && id <= state.lastIdAccepted)) {
      state.fail(ErrorCode.PROTOCOL_ERROR, 'RST_STREAM on an idle stream (RFC 9113, 6.4)');
    } else {
      this.#handleReset(state.streams.get(id), id, readUint31(frame.bytes, frame.start));
    }
  }

  /**
   * Resets of open streams with a complete request do not count as a flood. Clients with short timeouts send thousands
   * of such resets after this process or the counter store stalls.
   */
  #handleReset(stream: Http2Stream | undefined, id: number, code: number): void {
    const state = this.#state;
    // A gRPC library may reset each stream with NO_ERROR after it has read the response. Envoy never does, but before
    // 1.37 it cancels calls with that code.
    const isDone = stream === undefined && code === ErrorCode.NO_ERROR && !this.#isPeerEnvoy;
    if (!isDone) state.counters.streamsAbandoned++;
    if (stream === undefined) {
      if (!isDone) state.streams.recent.markUnread(id, state.sender);
      state.countFlood(Flood.LATE_RESET);
      return;
    }
    const isComplete = stream.isRequestComplete;
    state.onPeerReset(stream);
    if (!isComplete) state.countFlood(Flood.RESET);
  }

  #onRequest(id: number, head: RequestHead | null, endsStream: boolean): void {
    const state = this.#state;
    const { streams } = state;
    if (id > state.lastIdAccepted) return;
    streams.lastId = id;
    if (head === null) {
      state.failStream(id, ErrorCode.PROTOCOL_ERROR, 'malformed header fields (RFC 9113, 8.1.1)');
    } else if (endsStream && head.contentLength > 0) {
      state.failStream(id, ErrorCode.PROTOCOL_ERROR, WRONG_LENGTH_MESSAGE);
    } else if (state.isFull) {
      state.counters.streamsRefused++;
      state.resetStream(id, ErrorCode.REFUSED_STREAM);
      state.report(
        'call',
        'too many concurrent calls on one connection (GRPC_MAX_CONCURRENT_STREAMS)',
      );
      state.countFlood(Flood.RESET);
    } else this.#openStream(id, head, endsStream);
  }

  #openStream(id: number, head: RequestHead, endsStream: boolean): void {
    const { streams, limits, sender, counters, guard } = this.#state;
    const stream = new Http2Stream(id, sender, limits.streamWindowBytes);
    stream.remainingBodyBytes = head.contentLength;
    stream.isRequestComplete = endsStream;
    streams.add(stream);
    if (head.isFromEnvoy) this.#isPeerEnvoy = true;
    counters.streamsOpened++;
    guard.countRequest();
    const owner = this.#listener.onRequest(stream, head);
    stream.owner = owner;
    if (endsStream && !stream.isClosed) owner.onBody(NO_BYTES, 0, 0, true);
  }

  /** Called after the trailer block has been decoded. */
  #onTrailers(id: number, endsStream: boolean): void {
    const state = this.#state;
    const stream = state.streams.get(id);
    if (stream === undefined) {
      const reason = state.streams.recent.getCloseReason(id);
      if (reason === CloseReason.RESET_BY_US) return;
      const code =
        reason === CloseReason.UNKNOWN ? ErrorCode.PROTOCOL_ERROR : ErrorCode.STREAM_CLOSED;
      state.fail(code, 'HEADERS on a closed stream (RFC 9113, 5.1)');
    } else if (stream.isRequestComplete) {
      state.failStream(id, ErrorCode.STREAM_CLOSED, AFTER_END_STREAM_MESSAGE);
    } else if (!endsStream || !this.blocks.areTrailersValid) {
      state.failStream(id, ErrorCode.PROTOCOL_ERROR, 'malformed trailers (RFC 9113, 8.1)');
    } else if (stream.remainingBodyBytes > 0) {
      state.failStream(id, ErrorCode.PROTOCOL_ERROR, WRONG_LENGTH_MESSAGE);
    } else {
      stream.isRequestComplete = true;
      stream.owner?.onBody(NO_BYTES, 0, 0, true);
    }
  }

  #onBody(stream: Http2Stream, frame: Frame, windowBytes: number): void {
    const state = this.#state;
    const { start, end } = frame;
    const isLast = (frame.flags & Flag.END_STREAM) !== 0;
    stream.receiveWindow -= windowBytes;
    if (stream.receiveWindow < 0) {
      state.failStream(
        stream.id,
        ErrorCode.FLOW_CONTROL_ERROR,
        'more DATA than the window allows (RFC 9113, 6.9.1)',
      );
      return;
    }
    if (stream.remainingBodyBytes >= 0) {
      stream.remainingBodyBytes -= end - start;
      if (stream.remainingBodyBytes < 0 || (isLast && stream.remainingBodyBytes > 0)) {
        state.failStream(stream.id, ErrorCode.PROTOCOL_ERROR, WRONG_LENGTH_MESSAGE);
        return;
      }
    }
    stream.isRequestComplete = isLast;
    stream.owner?.onBody(frame.bytes, start, end, isLast);
    if (!isLast && !stream.isClosed) this.#replenishWindow(stream);
  }

  #replenishWindow(stream: Http2Stream): void {
    const { streamWindowBytes } = this.#state.limits;
    const used = streamWindowBytes - stream.receiveWindow;
    if (used * REPLENISH_DIVISOR < streamWindowBytes) return;
    stream.receiveWindow += used;
    this.#state.sender.sendWindowUpdate(stream.id, used);
  }

  /**
   * Subtracts a DATA frame's length from the connection's receive window. Padding and discarded frames count too.
   * Returns false if the window is exceeded.
   */
  #consumeWindow(length: number): boolean {
    const state = this.#state;
    this.#receiveWindow -= length;
    if (this.#receiveWindow < 0) {
      state.fail(
        ErrorCode.FLOW_CONTROL_ERROR,
        'more DATA than the window allows (RFC 9113, 6.9.1)',
      );
      return false;
    }
    const size = Math.max(state.limits.connectionWindowBytes, INITIAL_WINDOW_BYTES);
    const used = size - this.#receiveWindow;
    if (used * REPLENISH_DIVISOR >= size) {
      this.#receiveWindow += used;
      state.sender.sendWindowUpdate(0, used);
    }
    return true;
  }

  /** Handles DATA on a stream that is not open. The frame is not an error if the server reset the stream. */
  #onDataWithoutStream(id: number): void {
    const state = this.#state;
    if (id > state.streams.lastId) {
      if (id <= state.lastIdAccepted)
        state.fail(ErrorCode.PROTOCOL_ERROR, 'DATA on an idle stream (RFC 9113, 5.1)');
    } else if (state.streams.recent.getCloseReason(id) !== CloseReason.RESET_BY_US) {
      state.failStream(id, ErrorCode.STREAM_CLOSED, AFTER_END_STREAM_MESSAGE);
    }
  }

  /** Removes the padding and priority fields from a HEADERS frame. */
  #stripHeadersFrame(frame: Frame): boolean {
    if (!this.#stripPadding(frame)) return false;
    if ((frame.flags & Flag.PRIORITY) === 0) return true;
    if (frame.end - frame.start < PRIORITY_BYTES) {
      this.#state.fail(
        ErrorCode.FRAME_SIZE_ERROR,
        'HEADERS too short for its priority fields (RFC 9113, 6.2)',
      );
      return false;
    }
    if (readUint31(frame.bytes, frame.start) === frame.streamId) {
      this.#state.fail(
        ErrorCode.PROTOCOL_ERROR,
        'a stream that depends on itself (RFC 7540, 5.3.1)',
      );
      return false;
    }
    frame.start += PRIORITY_BYTES;
    return true;
  }

  #stripPadding(frame: Frame): boolean {
    if ((frame.flags & Flag.PADDED) === 0) return true;
    const padding = frame.bytes[frame.start] as number;
    if (frame.start === frame.end || padding >= frame.end - frame.start) {
      this.#state.fail(ErrorCode.PROTOCOL_ERROR, 'padding longer than its frame (RFC 9113, 6.1)');
      return false;
    }
    frame.start++;
    frame.end -= padding;
    return true;
  }
}

const NO_BYTES = new Uint8Array(0);
/** Messages that several frame types share. */
const AFTER_END_STREAM_MESSAGE = 'frame after END_STREAM (RFC 9113, 5.1)';
const WRONG_LENGTH_MESSAGE = 'body length does not match content-length (RFC 9113, 8.1.1)';
