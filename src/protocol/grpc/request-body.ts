/** Request handling that unary and streaming calls share. */
import type { Http2Stream } from '../http2/stream.ts';
import { GrpcStatus } from '../rpc-server.ts';
import type { CallContext } from './call-context.ts';
import type { CallParams } from './call-plan.ts';
import { type Gunzip, MessageFailure, MessageReader } from './message-reader.ts';
import { encodeTrailersOnly } from './response-blocks.ts';

export function createReader(connection: CallContext, params: CallParams): MessageReader {
  const { receiveBytesMax } = connection.service.options;
  const gunzip: Gunzip = (bytes, bytesMax) => connection.gunzip(bytes, bytesMax);
  const budget = connection.assembly;
  return new MessageReader({ isGzip: params.isGzip, receiveBytesMax, gunzip, budget });
}

/** Returns the deadline on the monotonic clock, or 0 if the client set no timeout. */
export function computeDeadline(stream: Http2Stream, timeoutMs: number): number {
  return timeoutMs === 0 ? 0 : stream.openedMs + timeoutMs;
}

/** Fails a call whose message is invalid or too large. */
export function failInvalidMessage(
  connection: CallContext,
  stream: Http2Stream,
  { status, text }: MessageFailure,
): void {
  connection.reportInvalidCall(text);
  stream.sender.sendHeadersOnly(stream, encodeTrailersOnly(status, text));
}

/** A call fails with this error if its incomplete message is discarded to free memory for another connection. */
export const EVICTED = new MessageFailure(
  GrpcStatus.RESOURCE_EXHAUSTED,
  'too many incomplete requests',
);

export const HANDLER_THREW = [GrpcStatus.INTERNAL, 'internal error'] as const;
