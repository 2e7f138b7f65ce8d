/** Builds the gRPC listener and its certificate reloader from the settings. */

import { computeTimeoutMs } from '../../core/call-timeout.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';
import {
  DEFAULT_HEALTH_WATCHES_MAX,
  HEALTH_CHECK,
  HEALTH_LIST,
  HEALTH_WATCH,
  HealthService,
} from '../../protocol/handlers/health.ts';
import type { HealthState } from '../../protocol/handlers/health-state.ts';
import type { RequestTracer } from '../../protocol/handlers/request-trace.ts';
import {
  createRateLimitHandler,
  createTooLargeHandler,
  type RateLimitHandlerOptions,
  SHOULD_RATE_LIMIT,
} from '../../protocol/handlers/should-rate-limit.ts';
import { NativeServer } from '../../protocol/native/native-server.ts';
import type {
  OverloadController,
  OverloadOptions,
} from '../../protocol/overload/overload-controller.ts';
import type { RpcMethods, RpcServer, UnaryHandler } from '../../protocol/rpc-server.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import { hasLongTaskSince } from '../../runtime/pacer.ts';
import { postponeTurboFan } from '../../runtime/v8-flags.ts';
import type { Settings } from '../../settings/settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { createErrorLog } from '../monitoring/error-log.ts';
import { createOverloadLog } from '../monitoring/overload-log.ts';
import { createRejectionLog } from '../monitoring/rejection-log.ts';
import { readTls } from '../tls/tls-files.ts';
import type { TlsReloader } from '../tls/tls-reload.ts';
import { buildListenerOptions } from './listener-options.ts';

export interface GrpcDependencies {
  readonly rateLimit: RateLimitHandlerOptions;
  readonly tracer: RequestTracer | null;
  readonly health: HealthState;
  readonly logger: Logger;
  /** Only the native listener supports overload control. */
  readonly overload: OverloadController;
  /** A worker process does not bind the port: the supervisor process accepts connections and hands them over. */
  readonly isWorker: boolean;
}

export interface GrpcListener {
  readonly rpcServer: RpcServer;
  readonly tlsReload: TlsReloader | null;
}

export function buildOverloadOptions(
  { server, redis }: Settings,
  rules: Pick<RuleSource, 'current'>,
  { logger, telemetry }: { logger: Logger; telemetry: RateLimitHandlerOptions['observer'] },
): Omit<OverloadOptions, 'readIdleMs'> {
  return {
    isEnabled: server.overloadControl,
    // A queue that outlasts a fixed REDIS_TIMEOUT would be decided by the failure modes.
    timeoutMsMax: redis === null ? Infinity : 2 * computeTimeoutMs(redis),
    hasLongTaskSince,
    hasReportedRules: () => {
      for (const domain of rules.current?.domains.values() ?? [])
        if (domain.hasReportedCosts) return true;
      return false;
    },
    onChange: createOverloadLog(logger),
    onSurge: postponeTurboFan,
    onShed: (calls) => telemetry.responseSent('internal_error', false, calls),
  };
}

export async function createGrpcListener(
  settings: Settings,
  deps: GrpcDependencies,
): Promise<GrpcListener> {
  const { rateLimit, tracer, health, logger, overload, isWorker } = deps;
  const { grpcListener, grpcReflection, grpcTls: tlsFiles, connectionsMax } = settings.server;
  const tls = tlsFiles === null ? null : readTls(tlsFiles);
  const options = {
    ...buildListenerOptions(settings),
    methods: await createRpcMethods(rateLimit, health, { tracer, hasReflection: grpcReflection }),
    log: createErrorLog(logger),
    onRejection: createRejectionLog('gRPC', logger, monotonicNow),
  };
  if (grpcListener === 'grpc-js') {
    const { GrpcJsServer } = await import('../../protocol/grpc-js/grpc-js-server.ts');
    return { rpcServer: new GrpcJsServer({ ...options, tls }), tlsReload: null };
  }
  const rpcServer = new NativeServer({
    ...options,
    overload,
    tls: tls && new (await import('../../protocol/tls/tls-context.ts')).TlsContext(tls),
    usesHandoff: isWorker,
    tuning: { connectionsMax },
  });
  if (tlsFiles === null || tls === null) return { rpcServer, tlsReload: null };
  const { TlsReloader: Reloader } = await import('../tls/tls-reload.ts');
  const apply = rpcServer.reloadTls.bind(rpcServer);
  return {
    rpcServer,
    tlsReload: new Reloader({ port: 'gRPC', files: tlsFiles, initial: tls, apply, logger }),
  };
}

/** `tracer` is null if tracing is disabled. */
async function createRpcMethods(
  rateLimit: RateLimitHandlerOptions,
  state: HealthState,
  { tracer, hasReflection }: { tracer: RequestTracer | null; hasReflection: boolean },
): Promise<RpcMethods> {
  const { observer } = rateLimit;
  const health = new HealthService({ state, observer, watchesMax: DEFAULT_HEALTH_WATCHES_MAX });
  return {
    unary: new Map([
      [SHOULD_RATE_LIMIT, await createHandler(createRateLimitHandler, rateLimit, tracer)],
      [HEALTH_CHECK, health.check],
      [HEALTH_LIST, health.list],
    ]),
    tooLarge: new Map([
      [SHOULD_RATE_LIMIT, await createHandler(createTooLargeHandler, rateLimit, tracer)],
    ]),
    serverStreaming: new Map([[HEALTH_WATCH, health.watch]]),
    ...(hasReflection && { bidiStreaming: await loadReflectionMethods() }),
  };
}

async function createHandler(
  create: (options: RateLimitHandlerOptions) => UnaryHandler,
  options: RateLimitHandlerOptions,
  tracer: RequestTracer | null,
): Promise<UnaryHandler> {
  if (tracer === null) return create(options);
  return (await import('../../protocol/handlers/traced-calls.ts')).createTracedHandler(
    create,
    options,
    tracer,
  );
}

async function loadReflectionMethods(): Promise<NonNullable<RpcMethods['bidiStreaming']>> {
  const { REFLECTION_METHODS, handleReflection } = await import(
    '../../protocol/handlers/reflection.ts'
  );
  return new Map(REFLECTION_METHODS.map((path) => [path, handleReflection]));
}
