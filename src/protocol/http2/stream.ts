/**
 * One request and its response.
 *
 * A stream passes through three states of RFC 9113: open, half-closed (remote) when `isRequestComplete`, and closed
 * when `isClosed`. If the response completes before the request, the server resets the stream. A stream therefore never
 * stays half-closed (local).
 */
import type { MonotonicMs } from '../../core/time.ts';

/** Receives the body of a request and is notified if the stream is aborted. */
export interface StreamOwner {
  /** Receives the next part of the body, bytes[start, end). It may be empty and is valid only during the call. */
  onBody(bytes: Uint8Array, start: number, end: number, isLast: boolean): void;
  /**
   * Called when the stream is reset or the connection closes. Later sends are ignored. Return true if a handler is
   * still running: the call then counts against the connection's maximum number of calls until `stream.release()`.
   */
  onAbort(): boolean;
}

/** Response data that is blocked by flow control. */
export interface Outbox {
  readonly parts: Uint8Array[];
  /** Bytes of the first part that have been sent. */
  offset: number;
  bytes: number;
  /** The trailers to send after the parts; null while more parts may follow. */
  trailers: Uint8Array | null;
  /** When the data was first blocked. */
  readonly blockedSinceMs: MonotonicMs;
  /** When data was last sent. */
  lastProgressMs: number;
}

/** Pre-encoded header blocks that surround a body. Each fits in one frame. */
export interface ResponseBlocks {
  readonly headers: Uint8Array;
  readonly trailers: Uint8Array;
}

/** The part of a connection's FrameSender that the owner of a stream uses. FrameSender documents the methods. */
export interface StreamSender {
  readonly nowMs: MonotonicMs;
  readonly now: () => MonotonicMs;
  readonly initialWindow: number;
  sendResponse(
    stream: Http2Stream,
    blocks: ResponseBlocks,
    prefix: Uint8Array,
    body: Uint8Array,
  ): void;
  sendHeaders(stream: Http2Stream, block: Uint8Array): void;
  sendData(stream: Http2Stream, prefix: Uint8Array, part: Uint8Array): void;
  end(stream: Http2Stream, trailers: Uint8Array): void;
  sendHeadersOnly(stream: Http2Stream, block: Uint8Array): void;
  cancel(stream: Http2Stream): void;
}

export class Http2Stream {
  readonly id: number;
  readonly sender: StreamSender;
  readonly openedMs: number;
  /** When the incomplete request started to arrive. In a bidirectional call, this refers to the current message. */
  incompleteSinceMs: MonotonicMs;
  owner: StreamOwner | null = null;
  /** True once the peer has sent the whole request (END_STREAM). */
  isRequestComplete = false;
  isClosed = false;
  /** Can become negative if the peer lowers its initial window size. */
  sendWindow: number;
  receiveWindow: number;
  /** Body bytes that are still expected according to `content-length`; -1 without that header. */
  remainingBodyBytes = -1;
  outbox: Outbox | null = null;
  /** Called if the peer turns out not to have read the response, with the time that it waited, as in `resetAfterMs`. */
  onUnread: ((waitedMs: number) => void) | null = null;
  /** The size of the uncompressed request message, parts of which `onUnread` may keep in memory. */
  requestBytes = 0;
  /** The longest that the peer can have waited before it reset the open stream. Infinity if it has not reset it. */
  resetAfterMs = Number.POSITIVE_INFINITY;
  #onRelease: (() => void) | null = null;

  constructor(id: number, sender: StreamSender, receiveWindow: number) {
    this.id = id;
    this.sender = sender;
    this.sendWindow = sender.initialWindow;
    this.receiveWindow = receiveWindow;
    this.openedMs = sender.nowMs;
    this.incompleteSinceMs = sender.nowMs;
  }

  /** Registers the callback that `release` runs. The closed stream counts as a call in flight until `release`. */
  holdUntilReleased(onRelease: () => void): void {
    this.#onRelease = onRelease;
  }

  /** Call when the handler of an aborted stream has finished. */
  release(): void {
    const release = this.#onRelease;
    this.#onRelease = null;
    release?.();
  }
}
