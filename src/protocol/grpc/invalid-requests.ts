import { NO_TRAILERS } from '../http2/frame-sender.ts';
import type { Http2Stream, StreamOwner } from '../http2/stream.ts';
import type { NonGrpcPlan } from './call-plan.ts';
import { encodePlainHeaders } from './response-blocks.ts';

/**
 * A gRPC call that cannot be served. The error is sent without waiting for the body, because the client may be waiting
 * for a response before it sends the body.
 */
export class FailedRequest implements StreamOwner {
  constructor(stream: Http2Stream, block: Uint8Array) {
    stream.sender.sendHeadersOnly(stream, block);
  }

  onBody(): void {
    // The response has been sent, so the body is discarded.
  }

  onAbort(): boolean {
    return false;
  }
}

const NO_PREFIX = new Uint8Array(0);
const utf8 = new TextEncoder();

/**
 * An HTTP request that is not gRPC. Its body is discarded, and the response is sent once the request is complete, as
 * HTTP clients expect.
 */
export class NonGrpcRequest implements StreamOwner {
  readonly #stream: Http2Stream;
  readonly #plan: NonGrpcPlan;

  constructor(stream: Http2Stream, plan: NonGrpcPlan) {
    this.#stream = stream;
    this.#plan = plan;
  }

  onBody(_bytes: Uint8Array, _start: number, _end: number, isLast: boolean): void {
    if (!isLast) return;
    const { sender } = this.#stream;
    sender.sendHeaders(this.#stream, encodePlainHeaders(this.#plan.httpStatus));
    sender.sendData(this.#stream, NO_PREFIX, utf8.encode(this.#plan.text));
    sender.end(this.#stream, NO_TRAILERS);
  }

  onAbort(): boolean {
    return false;
  }
}
