/** Formats expected gRPC responses as `Http2Peer.readFrames` returns them. */

export const OK_HEAD = ':status=200 content-type=application/grpc';

/** Formats the frames of a response that fits the windows. */
export function formatResponse(id: number, text: string): string[] {
  const prefix = `"\\u0000\\u0000\\u0000\\u0000\\u00${text.length.toString(16).padStart(2, '0')}`;
  return [
    `HEADERS ${id} ${OK_HEAD}`,
    `DATA ${id} ${prefix}${text}"`,
    `HEADERS ${id} grpc-status=0 END`,
  ];
}

/** Formats a Trailers-Only response on stream 1. */
export function formatFailure(status: number, text: string): string {
  return `HEADERS 1 ${OK_HEAD} grpc-status=${status} grpc-message=${text} END`;
}
