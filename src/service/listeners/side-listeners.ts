/** Builds the HTTP, debug, metrics and admin listeners. */

import { BodyMemory } from '../../admin/http/body-memory.ts';
import type { ConnectionLimiter } from '../../admin/http/connection-limiter.ts';
import { createDebugServer } from '../../admin/http/debug-server.ts';
import { createHttpServer } from '../../admin/http/http-server.ts';
import { createMetricsServer } from '../../admin/http/metrics-server.ts';
import { formatRuleLines } from '../../admin/inspect/rule-lines.ts';
import { watchGrpcCallers } from '../../admin/problems/problem-sources.ts';
import { wallNow } from '../../runtime/clocks.ts';
import type { Settings } from '../../settings/settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { PAGE_CONTENT_TYPE } from '../../telemetry/telemetry.ts';
import { createEditTask } from '../edits/edit-task.ts';
import { createErrorLog } from '../monitoring/error-log.ts';
import { registerCertificateMetrics, registerHttpMetrics } from '../monitoring/listener-metrics.ts';
import { createProblemTask } from '../monitoring/problem-metrics.ts';
import { addRulePage } from '../monitoring/rule-metrics.ts';
import type { ReplicaContext } from '../replica-sync.ts';
import type { SideListener } from '../service.ts';
import { StartupGate } from '../startup/startup-gate.ts';
import { listCertificateFiles } from '../tls/certificate-files.ts';

/** The minimum memory budget for incoming `/json` bodies: 8 bodies of the default REQUEST_MESSAGE_BYTES_MAX. */
const BODIES_BYTES_MIN = 8_388_608;

export async function createHttpListeners(
  settings: Settings,
  context: ReplicaContext,
): Promise<SideListener[]> {
  const { replica, rules, logger, audit, telemetry } = context;
  const { server, metrics, bounds } = settings;
  const log = createErrorLog(logger);
  const metricsPage = { contentType: PAGE_CONTENT_TYPE, chunks: () => replica.renderPageChunks() };
  const bodies = new BodyMemory({
    bodyBytesMax: bounds.messageBytesMax,
    totalBytesMax: Math.max(BODIES_BYTES_MIN, 4 * bounds.messageBytesMax),
  });
  const tls =
    server.httpTls && new (await import('../tls/http-tls.ts')).HttpTls(server.httpTls, logger);
  const gate = new StartupGate();
  const http = createHttpServer({
    ...gate.guard(replica),
    address: { name: 'HTTP', setting: 'PORT', ...server.http },
    access: server.json.access,
    bodies,
    ...(tls !== null && {
      tls: tls.options,
      checkClientCertificate: (socket) => tls.checkClient(socket),
    }),
    log,
  });
  const debug = createDebugServer({
    ...replica,
    address: { name: 'debug', setting: 'DEBUG_PORT', ...server.debug },
    listRuleLines: () => formatRuleLines(rules.current),
    allowedHosts: server.debugAllowedHosts,
    hasProfiles: server.debugProfiles,
    onProfile: (kind, seconds, address) => {
      const details = { kind, seconds, address };
      logger.warn('recording a profile requested on the debug port', details);
      audit({ name: 'profile-taken', details });
    },
    metrics: metrics.isEnabled ? metricsPage : null,
    log,
  });
  const ports = new Map<string, { readonly connections: ConnectionLimiter | null }>([
    ['http', http],
    ['debug', debug],
  ]);
  const logPortIfEphemeral = (listener: SideListener, name: string, port: number): SideListener =>
    port === 0 ? withPortLogging(listener, name, logger) : listener;
  const listeners = [logPortIfEphemeral(debug, 'debug', server.debug.port)];
  if (metrics.address !== null) {
    const address = { name: 'metrics', setting: 'PROMETHEUS_ADDR', ...metrics.address };
    const listener = createMetricsServer({ address, path: metrics.path, page: metricsPage, log });
    ports.set('metrics', listener);
    telemetry.addProblemSource(watchGrpcCallers('PROMETHEUS_ADDR', listener));
    listeners.push(logPortIfEphemeral(listener, 'metrics', metrics.address.port));
  }
  if (server.admin !== null) {
    const { AdminServer } = await import('./admin-server.ts');
    const admin = new AdminServer(settings, server.admin, context);
    ports.set('admin', admin);
    listeners.push(logPortIfEphemeral(admin, 'admin', server.admin.port));
  }
  // The HTTP listener comes last, so that `/ready` succeeds only just before the gRPC port opens.
  listeners.push(
    logPortIfEphemeral(gate.wrap(tls === null ? http : tls.wrap(http)), 'HTTP', server.http.port),
  );
  telemetry.addProblemSource(watchGrpcCallers('PORT', http));
  telemetry.addProblemSource(watchGrpcCallers('DEBUG_PORT', debug));
  if (metrics.isEnabled) addRulePage(settings, context);
  registerHttpMetrics(telemetry, ports, bodies, tls);
  return [
    await createCertificateMonitor(settings, context),
    createEditTask(settings, context.edits),
    createProblemTask(settings, context),
    ...listeners,
  ];
}

/** Logs the port that the system chose for port 0. */
function withPortLogging(listener: SideListener, name: string, logger: Logger): SideListener {
  return {
    listenForProbes: async () => listener.listenForProbes?.(),
    listen: async () => {
      const port = await listener.listen();
      logger.announce('listening on an ephemeral port', { listener: name, port });
      return port;
    },
    close: (graceMs) => listener.close(graceMs),
  };
}

/** The certificate monitor has no port. It is wrapped as a listener so that it starts and stops with the others. */
async function createCertificateMonitor(
  settings: Settings,
  { logger, telemetry }: Pick<ReplicaContext, 'logger' | 'telemetry'>,
): Promise<SideListener> {
  const files = listCertificateFiles(settings);
  const monitorModule = files.length === 0 ? null : await import('../tls/certificate-monitor.ts');
  const monitor = monitorModule && new monitorModule.CertificateMonitor(files, logger, wallNow);
  registerCertificateMetrics(telemetry, monitor);
  return {
    listen: () => {
      warnIfJsonUnprotected(settings, logger);
      monitor?.start();
      return Promise.resolve(0);
    },
    close: () => {
      monitor?.stop();
      return Promise.resolve();
    },
  };
}

/** Requiring client certificates for gRPC is pointless if `/json` accepts the same requests without one. */
function warnIfJsonUnprotected({ server }: Settings, logger: Logger): void {
  const { grpcTls, httpTls, json, http } = server;
  const isBoundToLoopback = /^(?:::1$|(?:::ffff:)?127\.)/.test(http.host);
  const isUnprotected = json.access === 'on' && httpTls === null && !isBoundToLoopback;
  if (grpcTls === null || grpcTls.clientCaPath === null || !isUnprotected) return;
  logger.warn('gRPC requires client certificates, but /json accepts any client', {
    port: http.port,
    advice: 'set JSON_ENDPOINT=off (or loopback), or HTTP_SERVER_USE_TLS=true',
  });
}
