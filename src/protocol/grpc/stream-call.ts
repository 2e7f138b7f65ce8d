/**
 * Server-streaming and bidirectional calls. While the client is slow to read, responses wait in the stream's `outbox`.
 */
import type { Http2Stream, StreamOwner } from '../http2/stream.ts';
import { GrpcStatus, STREAM_BACKLOG_MAX, type StreamCall } from '../rpc-server.ts';
import type { CallContext, PartialCall } from './call-context.ts';
import type { StreamPlan } from './call-plan.ts';
import {
  encodeMessagePrefix,
  MessageFailure,
  type MessageOutcome,
  type MessageReader,
  PREFIX_BYTES,
} from './message-reader.ts';
import {
  computeDeadline,
  createReader,
  EVICTED,
  failInvalidMessage,
  HANDLER_THREW,
} from './request-body.ts';
import { encodeTrailers, encodeTrailersOnly, OK_BLOCKS } from './response-blocks.ts';

/**
 * Setting `stream.incompleteSinceMs` to this value disables the request timeout. The client of a bidirectional call may
 * pause indefinitely between messages.
 */
const BETWEEN_MESSAGES = Number.POSITIVE_INFINITY;
/** This limit is small because bidirectional calls serve gRPC server reflection, whose requests contain only names. */
const BIDI_MESSAGE_BYTES_MAX = 4096;

export class StreamGrpcCall implements StreamCall, StreamOwner, PartialCall {
  /** On the monotonic clock; 0 if the client set no deadline. */
  readonly deadlineMs: number;
  readonly #connection: CallContext;
  readonly #stream: Http2Stream;
  readonly #plan: StreamPlan;
  readonly #reader: MessageReader;
  readonly #closeListeners: (() => void)[] = [];
  #hasSentHeaders = false;
  #hasEnded = false;
  #hasClosed = false;

  constructor(connection: CallContext, stream: Http2Stream, plan: StreamPlan) {
    this.#connection = connection;
    this.#stream = stream;
    this.#plan = plan;
    this.#reader = createReader(connection, plan);
    this.deadlineMs = computeDeadline(stream, plan.timeoutMs);
  }

  onBody(bytes: Uint8Array, start: number, end: number, isLast: boolean): void {
    this.#onReadResult(this.#reader.read(bytes, start, end, isLast));
  }

  onAbort(): boolean {
    this.#connection.partialCalls.delete(this);
    this.#reader.clear();
    this.#close();
    return false;
  }

  send(message: Uint8Array): void {
    if (this.#hasEnded || this.#hasClosed) return;
    if ((this.#stream.outbox?.parts.length ?? 0) >= STREAM_BACKLOG_MAX) {
      this.end(
        GrpcStatus.RESOURCE_EXHAUSTED,
        `the client is too slow: ${STREAM_BACKLOG_MAX} messages are unread`,
      );
      return;
    }
    const { sender } = this.#stream;
    if (!this.#hasSentHeaders) sender.sendHeaders(this.#stream, OK_BLOCKS.headers);
    this.#hasSentHeaders = true;
    sender.sendData(this.#stream, encodeMessagePrefix(message.length), message);
  }

  end(status: GrpcStatus, message: string): void {
    if (this.#hasEnded || this.#hasClosed) return;
    this.#hasEnded = true;
    const { sender } = this.#stream;
    if (this.#hasSentHeaders) sender.end(this.#stream, encodeTrailers(status, message));
    else sender.sendHeadersOnly(this.#stream, encodeTrailersOnly(status, message));
    this.#close();
  }

  onClose(listener: () => void): void {
    if (this.#hasClosed) listener();
    else this.#closeListeners.push(listener);
  }

  evict(): void {
    this.#onReadResult(EVICTED);
  }

  #onReadResult(outcome: MessageOutcome): void {
    const { partialCalls } = this.#connection;
    if (outcome === null) {
      partialCalls.add(this);
      return;
    }
    partialCalls.delete(this);
    if (outcome instanceof MessageFailure)
      failInvalidMessage(this.#connection, this.#stream, outcome);
    else this.#handle(outcome);
    this.#reader.clear();
  }

  #handle(message: Uint8Array): void {
    if (this.#connection.service.trackStream(this)) this.serve(message);
  }

  /** Calls the handler. If the handler throws, ends the call with INTERNAL. */
  protected serve(message: Uint8Array): void {
    try {
      this.#plan.handler(message, this);
    } catch (error) {
      this.end(...HANDLER_THREW);
      this.#connection.service.options.log(`gRPC: the handler of ${this.#plan.path} threw`, error);
    }
  }

  #close(): void {
    if (this.#hasClosed) return;
    this.#hasClosed = true;
    for (const listener of this.#closeListeners) listener();
  }
}

/** A bidirectional call. Each request message is handled as it arrives. */
export class BidiGrpcCall extends StreamGrpcCall {
  /** False if the server was already shutting down. */
  readonly #isTracked: boolean;
  readonly #http2Stream: Http2Stream;
  /** The received part of an incomplete message. */
  #remainder: Buffer = Buffer.alloc(0);

  constructor(connection: CallContext, stream: Http2Stream, plan: StreamPlan) {
    super(connection, stream, plan);
    this.#isTracked = connection.service.trackStream(this);
    this.#http2Stream = stream;
    stream.incompleteSinceMs = BETWEEN_MESSAGES;
  }

  override onBody(bytes: Uint8Array, start: number, end: number, isLast: boolean): void {
    if (!this.#isTracked) return;
    const body = Buffer.concat([this.#remainder, bytes.subarray(start, end)]);
    let offset = 0;
    while (body.length - offset >= PREFIX_BYTES) {
      const length = body.readUInt32BE(offset + 1);
      if (body[offset] !== 0 || length > BIDI_MESSAGE_BYTES_MAX) {
        const text = `each message must be uncompressed and at most ${BIDI_MESSAGE_BYTES_MAX} bytes`;
        this.end(GrpcStatus.RESOURCE_EXHAUSTED, text);
        return;
      }
      const messageEnd = offset + PREFIX_BYTES + length;
      if (messageEnd > body.length) break;
      this.serve(body.subarray(offset + PREFIX_BYTES, messageEnd));
      offset = messageEnd;
    }
    const { sender, incompleteSinceMs } = this.#http2Stream;
    const isNewMessage = offset > 0 || incompleteSinceMs === BETWEEN_MESSAGES;
    if (offset === body.length) this.#http2Stream.incompleteSinceMs = BETWEEN_MESSAGES;
    else if (isNewMessage) this.#http2Stream.incompleteSinceMs = sender.nowMs;
    // Copies the remainder, so that it does not keep the handled messages in memory.
    this.#remainder = Buffer.from(body.subarray(offset));
    if (isLast) this.end(GrpcStatus.OK, '');
  }
}
