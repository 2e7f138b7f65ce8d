/** Metrics for the gRPC and HTTP ports and their certificates. The grpc-js listener provides no gRPC metrics. */

import type { BodyMemory } from '../../admin/http/body-memory.ts';
import type { ConnectionLimiter } from '../../admin/http/connection-limiter.ts';
import { addCallerSources } from '../../admin/problems/problem-sources.ts';
import { watchShedding } from '../../admin/problems/shedding.ts';
import type { NativeServer } from '../../protocol/native/native-server.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import { byLabel } from '../../telemetry/metric-registry.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';
import type { CertificateMonitor } from '../tls/certificate-monitor.ts';
import type { HttpTls } from '../tls/http-tls.ts';
import type { TlsReloader } from '../tls/tls-reload.ts';

export function registerGrpcMetrics(telemetry: Telemetry, server: NativeServer): void {
  const { http2, grpc } = server.counters;
  telemetry.register('weir_grpc_connections', () => server.connectionCount);
  telemetry.register('weir_grpc_calls', () => server.callCount);
  telemetry.register('weir_grpc_assembly_bytes', () => server.assemblyBytes);
  telemetry.register('weir_grpc_header_blocks_decoded_total', () => http2.headerBlocksDecoded);
  telemetry.register('weir_grpc_connections_total', () =>
    byLabel('event', {
      opened: http2.connectionsOpened,
      closed: http2.connectionsClosed,
      failed: http2.connectionsFailed,
      given_up: http2.connectionsAbortedByPeer,
      refused: server.counters.connectionsRejected,
      displaced: server.connectionsEvicted,
      handshake_failed: server.counters.handshakesFailed,
    }),
  );
  telemetry.register('weir_grpc_streams_total', () =>
    byLabel('event', {
      opened: http2.streamsOpened,
      closed: http2.streamsClosed,
      refused: http2.streamsRefused,
      reset_by_peer: http2.streamsReset,
      failed: http2.streamsFailed,
    }),
  );
  telemetry.register('weir_grpc_calls_total', () =>
    byLabel('outcome', {
      started: grpc.callsStarted,
      refused: grpc.callsInvalid,
      late: grpc.callsLate,
    }),
  );
  telemetry.register('weir_grpc_bytes_total', () =>
    byLabel('direction', { received: http2.bytesReceived, sent: http2.bytesSent }),
  );
  telemetry.register('weir_refused_callers_total', () =>
    byLabel('cause', server.counters.tlsRejections),
  );
  registerFloodAndCapMetrics(telemetry, server);
  addCallerSources(telemetry, server.counters);
  const { overload } = server;
  const readTotals = () => ({ calls: http2.streamsOpened, shed: overload.shedder.shedCount });
  telemetry.addProblemSource(watchShedding(readTotals, monotonicNow));
  telemetry.register('weir_overloaded', () => Number(overload.isActive));
  telemetry.register('weir_overload_turn_seconds', () => overload.lastTurnMs / 1000);
  telemetry.register('weir_calls_shed_total', () =>
    byLabel('how', { no_turn: overload.shedder.shedCount, repeated: overload.shedder.cacheHits }),
  );
}

function registerFloodAndCapMetrics(telemetry: Telemetry, { counters }: NativeServer): void {
  const { http2, grpc } = counters;
  telemetry.register('weir_grpc_floods_total', () =>
    byLabel('kind', {
      reset: http2.resetFloods,
      ping: http2.pingFloods,
      settings: http2.settingsFloods,
      empty_data: http2.emptyDataFloods,
      window_update: http2.windowUpdateFloods,
      idle_frame: http2.noOpFrameFloods,
    }),
  );
  telemetry.register('weir_grpc_bounds_met_total', () =>
    byLabel('bound', {
      time: http2.stalls,
      headers: http2.headersTooLarge,
      output: http2.overflows,
      assembly: grpc.assembliesRejected,
      assembly_total: grpc.assembliesEvicted,
    }),
  );
}

/** `ports` is keyed by the value of the `port` label. */
export function registerHttpMetrics(
  telemetry: Pick<Telemetry, 'register'>,
  ports: ReadonlyMap<string, { readonly connections: ConnectionLimiter | null }>,
  bodies: BodyMemory,
  tls: HttpTls | null,
): void {
  const listConnectionLimiters = (): [string, ConnectionLimiter][] =>
    [...ports].flatMap(([port, { connections: limiter }]) =>
      limiter === null ? [] : [[port, limiter]],
    );
  telemetry.register('weir_http_connections', () =>
    listConnectionLimiters().map(([port, limiter]) => ({ labels: { port }, value: limiter.size })),
  );
  if (tls !== null) {
    telemetry.register('weir_http_refused_callers_total', () => byLabel('cause', tls.rejections));
  }
  telemetry.register('weir_http_bodies_bytes', () => bodies.bytes);
  telemetry.register('weir_http_bounds_met_total', () => [
    ...listConnectionLimiters().flatMap(([port, limiter]) => [
      { labels: { port, bound: 'connections' }, value: limiter.counts.evicted },
      { labels: { port, bound: 'busy' }, value: limiter.counts.refused },
    ]),
    { labels: { port: 'http', bound: 'bodies' }, value: bodies.rejected },
  ]);
}

export function registerCertificateMetrics(
  telemetry: Pick<Telemetry, 'register'>,
  monitor: CertificateMonitor | null,
): void {
  const createReader = (bound: 'from' | 'to') => () =>
    (monitor?.validities ?? []).map(([certificate, validity]) => ({
      labels: { certificate },
      value: validity[bound] / 1000,
    }));
  telemetry.register('weir_certificate_begin_timestamp_seconds', createReader('from'));
  telemetry.register('weir_certificate_end_timestamp_seconds', createReader('to'));
}

export function registerTlsReloadMetrics(telemetry: Telemetry, { counts }: TlsReloader): void {
  telemetry.register('weir_grpc_tls_reloads_total', () => byLabel('outcome', counts));
}
