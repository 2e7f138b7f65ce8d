import { INITIAL_WINDOW_BYTES } from './protocol.ts';

/**
 * The resource limits of one HTTP/2 connection. Together they cap its memory:
 *
 *   3 × hpackTableBytesMax (as objects)        the peer's dynamic table
 *   + one frame and two strings of 16 KiB      partially received input
 *   + unsentBytesMax                           responses that the peer has not read for a second
 *   + concurrentStreamsMax × about 0.5 KiB     open calls
 *   + request bodies, which the gRPC layer caps separately
 *
 * The `…PerSecondMax` fields stop frame floods. A peer that exceeds one loses its connection with ENHANCE_YOUR_CALM.
 * Other connections are unaffected.
 */
export interface Http2Limits {
  /**
   * The maximum number of open streams. Further streams get REFUSED_STREAM, which clients may retry. Canceled calls
   * whose handlers are still running have a separate maximum, 4× this value.
   */
  readonly concurrentStreamsMax: number;
  /** The maximum encoded size of a request's header block. Only one field at a time is buffered. */
  readonly headerBlockBytesMax: number;
  /** The maximum number of CONTINUATION frames per header block. Every 8 KiB received allows one more frame. */
  readonly continuationFramesMax: number;
  /** SETTINGS_HEADER_TABLE_SIZE. */
  readonly hpackTableBytesMax: number;
  /** The receive window of the connection. */
  readonly connectionWindowBytes: number;
  /** The receive window of each stream: SETTINGS_INITIAL_WINDOW_SIZE. */
  readonly streamWindowBytes: number;
  /**
   * The maximum total size of responses that flow control or the socket has blocked for at least a second. Newer
   * responses do not count, because the peer has had no time to read them.
   */
  readonly unsentBytesMax: number;
  /**
   * Counts streams that the peer resets before the request is complete, and streams that the server resets because of
   * an error. Resets of streams that are already closed have a separate count with the same maximum.
   */
  readonly resetsPerSecondMax: number;
  readonly pingsPerSecondMax: number;
  readonly settingsPerSecondMax: number;
  /** Empty DATA frames without END_STREAM. */
  readonly emptyDataPerSecondMax: number;
  readonly windowUpdatesPerSecondMax: number;
  /** PRIORITY, GOAWAY and frames of unknown types. */
  readonly noOpFramesPerSecondMax: number;
  /** The time for the preface, a frame, a header block or a request to arrive completely. */
  readonly requestMsMax: number;
  /**
   * How long flow control may block a response without progress. This is also the timeout for a whole socket write,
   * because Node does not report the progress of a write.
   */
  readonly stallMsMax: number;
  /** A connection that has received nothing for this long is pinged. 0 disables keepalive. */
  readonly keepaliveMs: number;
  /** How long to wait for any data after a keepalive PING. */
  readonly keepaliveTimeoutMs: number;
}

export const HTTP2_LIMITS: Http2Limits = {
  // A call takes about one Redis round trip. At 1 ms, this allows a million calls/s per connection.
  concurrentStreamsMax: 1000,
  // Envoy copies client headers (tracestate, baggage) into its calls. It accepts 60 KiB by default, and up to 8 MiB
  // with max_request_headers_kb.
  headerBlockBytesMax: 16_777_216,
  // Some clients split blocks before a frame is full.
  continuationFramesMax: 8,
  // The protocol default.
  hpackTableBytesMax: 4096,
  // Fits 16 requests of the default maximum size. A large window is safe, because input is read immediately and the
  // gRPC layer caps the memory for request bodies.
  connectionWindowBytes: 16_777_216,
  streamWindowBytes: INITIAL_WINDOW_BYTES,
  // 1,000 responses of 32 KiB. A busy Envoy with small windows needs more than a second to read them.
  unsentBytesMax: 33_554_432,
  // When the counter store or this process is slow, clients with short timeouts reset many calls, sometimes before
  // sending the request message. The limit is high enough to allow that. A flood at this rate uses several percent of a
  // core.
  resetsPerSecondMax: 50_000,
  // gRPC clients send consecutive PINGs to measure the round trip. Each request raises this limit by 4 for the current
  // second.
  pingsPerSecondMax: 1000,
  // Ordinary peers send one or two per connection.
  settingsPerSecondMax: 50,
  emptyDataPerSecondMax: 1000,
  // Peers send at most two per response. Each request raises this limit by 4 for the current second.
  windowUpdatesPerSecondMax: 2000,
  noOpFramesPerSecondMax: 1000,
  // A request is one or two frames, so 10 s tolerates a bad network.
  requestMsMax: 10_000,
  stallMsMax: 20_000,
  // The defaults of the gRPC libraries: 2 hours and 20 seconds.
  keepaliveMs: 7_200_000,
  keepaliveTimeoutMs: 20_000,
};
