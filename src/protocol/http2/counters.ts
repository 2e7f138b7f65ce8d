/** Running totals for all connections of a server. They are read when metrics are collected. */
export class Http2Counters {
  connectionsOpened = 0;
  connectionsClosed = 0;
  /** Connections that the server closed because the peer violated the protocol or a limit. */
  connectionsFailed = 0;
  /** The failed connections that began with a TLS handshake, and those with anything else but the HTTP/2 preface. */
  tlsConnections = 0;
  nonHttp2Connections = 0;
  /** Connections that the peer closed with an error code. */
  connectionsAbortedByPeer = 0;
  streamsOpened = 0;
  streamsClosed = 0;
  /** Streams refused because the connection was at `concurrentStreamsMax`. */
  streamsRefused = 0;
  /** Streams that the peer reset. */
  streamsReset = 0;
  /** Streams that the peer reset before or after their response, or whose deadline passed. Most are timeouts. */
  streamsAbandoned = 0;
  /** Streams that the server reset because the peer violated the protocol or a limit. */
  streamsFailed = 0;
  /** Timeouts: a request, a response or a socket write made no progress for too long. */
  stalls = 0;
  /** Header blocks that exceeded `headerBlockBytesMax` or `continuationFramesMax`. */
  headersTooLarge = 0;
  /** Connections closed because unsent responses exceeded the per-connection or total limit. */
  overflows = 0;
  resetFloods = 0;
  pingFloods = 0;
  settingsFloods = 0;
  emptyDataFloods = 0;
  windowUpdateFloods = 0;
  noOpFrameFloods = 0;
  /** Header blocks that missed the cache and were decoded. */
  headerBlocksDecoded = 0;
  bytesReceived = 0;
  bytesSent = 0;
}
