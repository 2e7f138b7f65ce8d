/** The options that the native and grpc-js gRPC listeners share. */
import { computeResponseBytesMax } from '../../protocol/handlers/request-bounds.ts';
import type { RpcServerOptions } from '../../protocol/rpc-server.ts';
import type { Settings } from '../../settings/settings.ts';
import { TRACE_HEADERS } from '../../telemetry/traces/sampling.ts';

/**
 * grpc-js returns an error for a message above its receive limit, and Envoy then fails open. To avoid that, the receive
 * limit is set to the maximum of REQUEST_MESSAGE_BYTES_MAX. Weir itself responds OVER_LIMIT to a message that exceeds
 * the configured size.
 */
const GRPC_JS_RECEIVE_BYTES_MAX = 67_108_864;

export function buildListenerOptions({
  server,
  bounds,
  tracing,
}: Settings): Omit<RpcServerOptions, 'methods' | 'log' | 'tls'> {
  const { grpc } = server;
  return {
    listen: grpc.kind === 'unix' ? { socketPath: grpc.path } : grpc,
    receiveBytesMax:
      server.grpcListener === 'native' ? bounds.messageBytesMax : GRPC_JS_RECEIVE_BYTES_MAX,
    sendBytesMax: computeResponseBytesMax(bounds),
    concurrentStreamsMax: server.concurrentStreamsMax,
    connectionAgeMsMax: server.maxConnectionAgeMs,
    connectionAgeGraceMs: server.maxConnectionAgeGraceMs,
    keepaliveMs: server.keepaliveMs,
    keepaliveTimeoutMs: server.keepaliveTimeoutMs,
    ...(tracing !== null && { exposedHeaders: TRACE_HEADERS }),
  };
}
