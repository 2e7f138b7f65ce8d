import { HTTP2_LIMITS, type Http2Limits } from '../http2/limits.ts';
import type { OverloadController } from '../overload/overload-controller.ts';
import type { RpcServerOptions } from '../rpc-server.ts';
import type { TlsContext } from '../tls/tls-context.ts';

export interface NativeServerOptions extends Omit<RpcServerOptions, 'tls'> {
  /** Null for plaintext. */
  readonly tls: TlsContext | null;
  /** Overrides for NATIVE_TUNING. */
  readonly tuning?: Partial<NativeTuning>;
  /** Decides which calls to shed. Shared with the rate limiter. If omitted, calls are never shed. */
  readonly overload?: OverloadController;
  /** If true, no port is bound. Another process accepts connections and passes them to `adoptSocket`. */
  readonly usesHandoff?: boolean;
}

export interface NativeTuning extends Omit<Http2Limits, keyof SharedLimits> {
  /** An idle connection uses about 10 KiB, or 62 KiB with TLS. */
  readonly connectionsMax: number;
  /** Memory for the incomplete messages of one connection. */
  readonly assemblyBytesMax: number;
  /** Memory for the incomplete messages of all connections. */
  readonly assemblyTotalBytesMax: number;
  /** Memory for the unsent responses of all connections. */
  readonly unsentTotalBytesMax: number;
  /** Bytes read from one connection per turn (one iteration of the event loop). */
  readonly turnBytesMax: number;
  /** Reading from a connection pauses while its unsent output exceeds this size. */
  readonly backlogBytesMax: number;
  /** How often connection timeouts are checked. A timeout can fire late by up to this long. */
  readonly tickMs: number;
  /** How long the peer has to close the socket after the last frame. */
  readonly lingerMs: number;
}

/** The HTTP/2 limits that come from RpcServerOptions, because they also apply to the grpc-js listener. */
type SharedLimits = Pick<
  Http2Limits,
  'concurrentStreamsMax' | 'keepaliveMs' | 'keepaliveTimeoutMs'
>;

export const NATIVE_TUNING: NativeTuning = {
  ...HTTP2_LIMITS,
  // Envoy opens one connection per worker thread, so this allows 600 Envoys with 16 threads each. When idle, that many
  // connections use 100 MiB, or 600 MiB with TLS.
  connectionsMax: 10_000,
  // Envoy splits calls of 16 KiB or more into several frames, and sends up to 1,000 concurrently.
  assemblyBytesMax: 33_554_432,
  // Fits 60 requests of the maximum size. Most requests arrive in one piece and need none of this memory. Actual use
  // can be twice this, because a buffer that was replaced by a larger one stays until garbage collection.
  assemblyTotalBytesMax: 134_217_728,
  // Fits about 500,000 typical responses. Output counts only after the first attempt to write it.
  unsentTotalBytesMax: 134_217_728,
  // One full socket read: about 500 small calls, or 1 to 2 ms of work.
  turnBytesMax: 65_536,
  // Responses are small, so a peer this far behind is not reading.
  backlogBytesMax: 262_144,
  tickMs: 1000,
  lingerMs: 1000,
};
