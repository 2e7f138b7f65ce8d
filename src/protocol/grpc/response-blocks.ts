/** Encodes the header blocks of responses. */

import { encodeHeaders } from '../http2/hpack/encoder.ts';
import type { ResponseBlocks } from '../http2/stream.ts';

const RESPONSE_HEADERS = [
  [':status', '200'],
  ['content-type', 'application/grpc'],
] as const;

/** The headers and trailers of every successful call, encoded once. */
export const OK_BLOCKS: ResponseBlocks = {
  headers: encodeHeaders(RESPONSE_HEADERS),
  trailers: encodeHeaders([['grpc-status', '0']]),
};

/** Encodes the trailers of a response that has sent messages. */
export function encodeTrailers(status: number, message: string): Uint8Array {
  return encodeHeaders(buildStatusFields(status, message));
}

/** Encodes a Trailers-Only response: a single header block without messages. */
export function encodeTrailersOnly(status: number, message: string): Uint8Array {
  return encodeHeaders([...RESPONSE_HEADERS, ...buildStatusFields(status, message)]);
}

/** Encodes a Trailers-Only response that lists the supported encodings. */
export function encodeUnsupportedEncoding(status: number, message: string): Uint8Array {
  const acceptEncoding = ['grpc-accept-encoding', 'identity,gzip'] as const;
  return encodeHeaders([
    ...RESPONSE_HEADERS,
    acceptEncoding,
    ...buildStatusFields(status, message),
  ]);
}

/** Encodes the response headers for a request that is not gRPC. */
export function encodePlainHeaders(httpStatus: number): Uint8Array {
  return encodeHeaders([
    [':status', String(httpStatus)],
    ['content-type', 'text/plain; charset=utf-8'],
  ]);
}

function buildStatusFields(status: number, message: string): (readonly [string, string])[] {
  const fields: (readonly [string, string])[] = [['grpc-status', String(status)]];
  if (message !== '') fields.push(['grpc-message', encodeGrpcMessage(message)]);
  return fields;
}

/** A status message must fit in one frame, so longer ones, such as store errors, are truncated. */
const STATUS_MESSAGE_LENGTH_MAX = 2048;
const utf8 = new TextEncoder();

/** Encodes a `grpc-message` value as percent-encoded UTF-8, which every gRPC client decodes. */
function encodeGrpcMessage(text: string): string {
  let encoded = '';
  for (const byte of utf8.encode(text.slice(0, STATUS_MESSAGE_LENGTH_MAX))) {
    const isPlain = byte >= 0x20 && byte <= 0x7e && byte !== 0x25;
    encoded += isPlain
      ? String.fromCharCode(byte)
      : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  }
  // HTTP/2 forbids leading and trailing spaces in a field value.
  return encoded.replace(/^ | $/g, '%20');
}
