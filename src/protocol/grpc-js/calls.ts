/** Adapts the calls of grpc-js to the interfaces that handlers use. */
import type { ServerUnaryCall, ServerWritableStream, sendUnaryData } from '@grpc/grpc-js';
import {
  type ConnectionEndpoints,
  GrpcStatus,
  parseRequestId,
  REQUEST_ID_HEADER,
  STREAM_BACKLOG_MAX,
  type StreamCall,
  type UnaryCall,
} from '../rpc-server.ts';

/** A status message must fit in one HTTP/2 header. Longer messages, such as some store errors, are truncated. */
const STATUS_TEXT_LENGTH_MAX = 2048;

export class GrpcJsUnaryCall implements UnaryCall {
  readonly deadlineMs: number;
  readonly requestId: string;
  readonly arrivedMs = performance.now();
  protected readonly call: ServerUnaryCall<Uint8Array, Uint8Array>;
  #callback: sendUnaryData<Uint8Array> | null;

  constructor(call: ServerUnaryCall<Uint8Array, Uint8Array>, callback: sendUnaryData<Uint8Array>) {
    this.call = call;
    this.#callback = callback;
    this.deadlineMs = toMonotonicDeadline(Number(call.getDeadline()));
    this.requestId = parseRequestId(String(call.metadata.get(REQUEST_ID_HEADER)[0] ?? ''));
  }

  /**
   * Calls `listener` if the client has already canceled. Later cancellations cannot be detected, because grpc-js
   * reports every call as canceled once its response is sent.
   */
  onUnread(listener: () => void): void {
    if (this.call.cancelled) listener();
  }

  reply(message: Uint8Array): void {
    const callback = this.#callback;
    if (callback === null) return;
    this.#callback = null;
    // grpc-js serializes the message later, so it needs a copy.
    callback(null, Buffer.from(message));
  }

  fail(status: GrpcStatus, message: string): void {
    const callback = this.#callback;
    if (callback === null) return;
    this.#callback = null;
    callback({ code: status, details: sanitizeStatusMessage(message) });
  }
}

/** Used if handlers read request headers. grpc-js does not expose the local address. */
export class GrpcJsUnaryCallWithHeaders extends GrpcJsUnaryCall {
  header(name: string): string {
    return String(this.call.metadata.get(name)[0] ?? '');
  }

  get endpoints(): ConnectionEndpoints {
    const [, remoteAddress, port] = /^\[?(.*?)\]?:(\d+)$/.exec(this.call.getPeer()) ?? [];
    return port === undefined ? {} : { remoteAddress, remotePort: Number(port) };
  }
}

/**
 * Converts a grpc-js deadline from the wall clock to the monotonic clock, so that adjusting the system time cannot move
 * it. Returns 0 if there is no deadline.
 */
function toMonotonicDeadline(wallDeadlineMs: number): number {
  if (!Number.isFinite(wallDeadlineMs)) return 0;
  return performance.now() + (wallDeadlineMs - Date.now());
}

export class GrpcJsStreamCall implements StreamCall {
  readonly #stream: ServerWritableStream<Uint8Array, Uint8Array>;
  readonly #closeListeners: (() => void)[] = [];
  #hasEnded = false;
  #hasClosed = false;

  constructor(stream: ServerWritableStream<Uint8Array, Uint8Array>) {
    this.#stream = stream;
    const close = (): void => this.#close();
    stream.once('cancelled', close);
    stream.once('close', close);
  }

  send(message: Uint8Array): void {
    if (this.#hasEnded || this.#hasClosed) return;
    if (this.#stream.writableLength >= STREAM_BACKLOG_MAX) {
      this.end(
        GrpcStatus.RESOURCE_EXHAUSTED,
        `the client is too slow: ${STREAM_BACKLOG_MAX} messages are unread`,
      );
      return;
    }
    this.#stream.write(message);
  }

  end(status: GrpcStatus, message: string): void {
    if (this.#hasEnded || this.#hasClosed) return;
    this.#hasEnded = true;
    if (status === GrpcStatus.OK) this.#stream.end();
    // To send a status other than OK, grpc-js requires an 'error' event on the stream.
    else this.#stream.emit('error', { code: status, details: sanitizeStatusMessage(message) });
  }

  onClose(listener: () => void): void {
    if (this.#hasClosed) listener();
    else this.#closeListeners.push(listener);
  }

  #close(): void {
    if (this.#hasClosed) return;
    this.#hasClosed = true;
    for (const listener of this.#closeListeners) listener();
  }
}

/** Truncates the message and replaces lone surrogates, which would make percent-encoding throw. */
function sanitizeStatusMessage(text: string): string {
  return (
    text.length > STATUS_TEXT_LENGTH_MAX ? text.slice(0, STATUS_TEXT_LENGTH_MAX) : text
  ).toWellFormed();
}
