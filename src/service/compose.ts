/**
 * The composition root: chooses the implementation of each interface and connects the modules of one replica or worker.
 * Factories that read the settings are in `src/service`. The supervisor has its own root,
 * `workers/compose-supervisor.ts`.
 */

import { Fleet } from '../admin/live/fleet.ts';
import { addDurabilitySources } from '../admin/problems/problem-sources.ts';
import type { RuleSet } from '../core/rules/rule-set.ts';
import { viewLastReadings } from '../counters/guarded/last-readings.ts';
import {
  createOverrideController,
  type OverrideController,
} from '../customers/overrides/override-controller.ts';
import { createResetFollower } from '../customers/overrides/reset-follower.ts';
import { BrokenDomains } from '../limiter/broken-domains.ts';
import { LockoutLoader } from '../limiter/lockouts/lockout-loader.ts';
import { hasRules, type RuleSource } from '../limiter/rule-source.ts';
import { TrafficRecorder } from '../limiter/traffic-recorder.ts';
import { HealthState, type InitialHealth } from '../protocol/handlers/health-state.ts';
import type { RateLimitHandlerOptions } from '../protocol/handlers/should-rate-limit.ts';
import { NativeServer } from '../protocol/native/native-server.ts';
import { OverloadController } from '../protocol/overload/overload-controller.ts';
import { monotonicNow, wallNow } from '../runtime/clocks.ts';
import { version } from '../runtime/version.ts';
import { pause } from '../runtime/waits.ts';
import { describeSettings } from '../settings/describe-settings.ts';
import type { Settings } from '../settings/settings.ts';
import { Logger } from '../telemetry/logger.ts';
import type { Telemetry } from '../telemetry/telemetry.ts';
import { createReplicaFollower, createReplication, deferUntilAdminSeen } from './admin-follower.ts';
import type { EditRecorder } from './edits/edit-recorder.ts';
import { createEditRecorder } from './edits/edit-task.ts';
import { type Events, openEvents } from './events.ts';
import { buildRateLimitOptions, createLimiter, createOverLimitCache } from './limiter-options.ts';
import { buildCompileOptions, createLimitsSource } from './limits-source.ts';
import { buildOverloadOptions, createGrpcListener } from './listeners/grpc-listener.ts';
import { createHttpListeners } from './listeners/side-listeners.ts';
import { createDecisionSampler } from './monitoring/decision-log.ts';
import { createLeasedNotice } from './monitoring/leased-notice.ts';
import { writeLog } from './monitoring/log-output.ts';
import { createTelemetry, openStatsdReporter, registerMetrics } from './monitoring/metrics.ts';
import { RejectedClients } from './monitoring/rejected-clients.ts';
import { createThrottledLog } from './monitoring/rejection-log.ts';
import { createTracer } from './monitoring/tracer.ts';
import { createReplica } from './replica.ts';
import type { ReplicaContext } from './replica-sync.ts';
import { Service, type SideListener } from './service.ts';
import { createStartupSteps } from './startup/startup-steps.ts';
import {
  type CounterStores,
  createCounterStores,
  hasProvisionalCounts,
} from './stores/counter-stores.ts';
import type { Leasing } from './stores/leasing.ts';
import { createUsageRecording, type UsageRecording } from './usage-recording.ts';
import type { ComposedWorker, WorkerContext } from './workers/run-worker.ts';

/** A single process needs only `service` and `logger`. The other fields are for a worker, and for tests. */
export interface Composed extends ComposedWorker {
  readonly service: Service;
  readonly logger: Logger;
  readonly overrideController: OverrideController;
}

/** In a worker, the supervisor supplies the limits and the connections, so `compose` opens no limits files or ports. */
export async function compose(
  settings: Settings,
  worker: WorkerContext | null = null,
): Promise<Composed> {
  const isWorker = worker !== null;

  // Logs, metrics and events, which everything else reports to.
  const logger = createLogger(settings, worker);
  const telemetry = await createTelemetry(settings, logger, settings.metrics.isEnabled);
  const health = new HealthState(buildInitialHealth(settings));
  const workerNumber = worker?.number ?? null;
  const events = await openEvents(settings, { logger, version, workerNumber });
  const { audit, clock: hybridClock } = events;

  const edits = createEditRecorder(settings, logger);
  const observability = { telemetry, logger, health, events, edits };

  const limiting = await composeLimiter(settings, worker, observability);
  const { rateLimit, rules, stores, overrideController, overload } = limiting;
  const overrides = overrideController.active;

  // The listeners.
  const tracer = await createTracer(settings, telemetry, logger);
  const { rpcServer, tlsReload } = await createGrpcListener(settings, {
    rateLimit,
    tracer,
    health,
    logger,
    overload,
    isWorker,
  });
  const replica = await createReplica(settings, {
    ...limiting,
    overrides,
    tracer,
    health,
    telemetry,
  });
  registerMetrics(telemetry, {
    rules,
    store: stores.store,
    redis: stores.redis,
    memory: stores.memory,
    prepaid: stores.prepaid,
    leased: stores.leased,
    leasing: stores.leasing,
    overLimitCache: limiting.overLimitCache,
    overrides,
    brokenDomains: limiting.brokenDomains,
    events,
    rpcServer,
    tlsReload,
  });

  // The lifecycle. A worker leaves StatsD and the startup log line to its supervisor.
  const statsd = isWorker ? null : settings.metrics.statsd;
  const service = new Service({
    events,
    rules,
    store: stores.store,
    tryWrite: stores.redis?.tryWrite,
    pendingWrites: stores.redis?.guard,
    requestLimits: stores.requestLimits,
    usage: limiting.usage,
    quota: stores.leasing,
    health,
    rpcServer,
    tlsReload,
    reporter: await openStatsdReporter(statsd, telemetry, logger),
    traces: tracer,
    ...createStartupSteps(settings, { overrides, hybridClock, health, telemetry, logger }),
    sideListeners: await createSideListeners(settings, isWorker, {
      overrides: overrideController,
      stores,
      replica,
      rules,
      audit,
      ...observability,
    }),
    logger,
    needsStoreConnection: settings.health.needsStoreConnection,
    drainDelayMs: settings.server.drainDelayMs,
    drainTimeoutMs: settings.server.drainTimeoutMs,
    description: isWorker ? null : { version, ...describeSettings(settings) },
  });
  const listener = rpcServer instanceof NativeServer ? rpcServer : null;
  return { service, logger, overrideController, overrides, telemetry, health, replica, listener };
}

interface Observability {
  readonly telemetry: Telemetry;
  readonly logger: Logger;
  readonly health: HealthState;
  readonly events: Events;
  readonly edits: EditRecorder;
}

async function composeLimiter(
  settings: Settings,
  worker: WorkerContext | null,
  observability: Observability,
) {
  const { telemetry, logger, health, events } = observability;
  const { audit, clock: hybridClock } = events;
  const isWorker = worker !== null;
  const onRefusal = (reason: string | null): void => health.setStoreRefusal(reason);
  const storeDeps = { telemetry, logger, audit, hybridClock, onRefusal, isWorker };
  const stores = await createCounterStores(settings, storeDeps);
  const { store, leasing, requestLimits } = stores;
  const lockoutCode = new LockoutLoader();
  const usage = createUsageRecording(settings, stores, logger);
  const rules = await createRuleSource(
    settings,
    worker,
    { leasing, lockoutCode, usage },
    observability,
  );
  addDurabilitySources(telemetry, stores, rules, usage);
  const overLimitCache = createOverLimitCache(settings);
  const rejectedClients = new RejectedClients(telemetry, monotonicNow);
  const { nearLimitRatio } = settings.counters;
  const overrideController = createOverrideController(
    { rules, nearLimitRatio, onCredits: (credits) => void followResets(credits) },
    { logger, audit },
  );
  const brokenDomains = new BrokenDomains(settings.limits.failureMode);
  const overload = new OverloadController(buildOverloadOptions(settings, rules, observability));
  const [sampler, traffic] = [createDecisionSampler(settings, logger), new TrafficRecorder()];
  const limiter = await createLimiter(settings, {
    rules,
    store,
    overrides: overrideController.active,
    requestLimits,
    overLimitCache,
    hasProvisionalCounts: (domain) =>
      hasProvisionalCounts(rules.current?.domains.get(domain), stores, settings),
    brokenDomains,
    decisionObserver: sampler,
    unmatched: sampler.unmatched,
    // Only an admin port reads the rejections, either this replica's or, through Redis, another's.
    ...((settings.server.admin ?? settings.redis) !== null && { rejectionLog: sampler.rejections }),
    rejectedClients,
    traffic,
    pressure: overload,
    usageRecorder: usage.recorder,
    lockoutCode,
    telemetry,
    logger,
    events,
  });
  const followResets = createResetFollower({
    store,
    overLimitCache,
    lastReadings: stores.redis && viewLastReadings(stores.memory, overrideController.active),
    lockouts: limiter.lockouts,
    onLift: () => rejectedClients.forgetLockouts(),
    pause: (ms) => pause(ms, undefined).then(() => !health.isDraining),
  });
  const rateLimit: RateLimitHandlerOptions = {
    decider: limiter,
    observer: telemetry,
    logFailure: createThrottledLog(logger, monotonicNow),
    ...buildRateLimitOptions(settings),
  };
  return {
    limiter,
    rateLimit,
    rules,
    stores,
    overrideController,
    overLimitCache,
    brokenDomains,
    overload,
    sampler,
    traffic,
    usage,
  };
}

function createLogger(settings: Settings, worker: WorkerContext | null): Logger {
  const fields = worker === null ? {} : { worker: worker.number };
  return new Logger({ ...settings.log, write: writeLog, now: wallNow, fields });
}

/** Returns no task without Redis. */
function createReplicaCounterTask(
  { redis }: CounterStores,
  { telemetry, rules }: Pick<ReplicaContext, 'telemetry' | 'rules'>,
): SideListener[] {
  if (redis === null) return [];
  const { replicaCounter, guard } = redis;
  replicaCounter.fleet = new Fleet(rules);
  const listen = async (): Promise<number> => {
    const started = replicaCounter.start(() => telemetry.totals.requests > 0);
    if (guard.isHealthy) await started;
    return 0;
  };
  return [{ listen, close: () => replicaCounter.stop() }];
}

/**
 * Builds the HTTP listeners and background tasks. A worker only keeps its customer limits up to date, because the
 * supervisor serves HTTP and syncs the overrides.
 */
async function createSideListeners(
  settings: Settings,
  isWorker: boolean,
  {
    stores,
    ...dependencies
  }: Omit<ReplicaContext, 'replication' | 'memory'> & { readonly stores: CounterStores },
): Promise<SideListener[]> {
  const role = isWorker ? 'worker' : 'single';
  const { replication, customerFollower } = createReplication(settings, dependencies, role);
  const context = { ...dependencies, memory: stores.memory, replication };
  const heartbeat = createReplicaCounterTask(stores, dependencies);
  if (isWorker) return [...heartbeat, ...deferUntilAdminSeen(settings, customerFollower)];
  const followers = [...customerFollower, ...createReplicaFollower(settings, context)];
  const listeners = await createHttpListeners(settings, context);
  return [...heartbeat, ...deferUntilAdminSeen(settings, followers), ...listeners];
}

interface RuleListeners {
  readonly leasing: Leasing | null;
  readonly lockoutCode: LockoutLoader;
  readonly usage: UsageRecording;
}

async function createRuleSource(
  settings: Settings,
  worker: WorkerContext | null,
  { leasing, lockoutCode, usage }: RuleListeners,
  { telemetry, logger, health, edits, events: { audit } }: Observability,
): Promise<RuleSource> {
  const workerCount = 1;
  // Returns whether a rule set has leased limits, and warns if the settings do not suit them.
  const checkLeasedLimits = createLeasedNotice(settings, workerCount, logger);
  const onLoaded = (set: RuleSet): void => {
    void telemetry.rulesLoaded(set);
    usage.recorder.onRulesLoaded(set);
    if (worker === null && checkLeasedLimits(set)) leasing?.prefetchShares(set);
    const isEmpty = set.domains.size === 0 && set.brokenDomains.size === 0;
    health.setRules(
      hasRules({ current: set, isInitialized: source.isInitialized === true }),
      isEmpty,
    );
  };
  const onInitialized = (): void => health.setRules(true);
  const prepare = async (set: RuleSet): Promise<void> => {
    await leasing?.prepare(set);
    await lockoutCode.prepare(set);
    await usage.prepare(set);
  };
  const source: RuleSource =
    worker === null
      ? await createLimitsSource(settings, {
          telemetry,
          logger,
          audit,
          edits,
          onLoaded,
          onInitialized,
          prepare,
        })
      : worker.rules({
          compile: buildCompileOptions(settings, telemetry),
          prepare,
          onCurrent: onLoaded,
          onInitialized,
        });
  return source;
}

function buildInitialHealth({ health, limits, redis }: Settings): InitialHealth {
  // Envoy Gateway sends traffic as soon as /healthcheck passes, so with xDS the health check fails until limits arrive.
  const needsRules = health.needsLoadedDomain || limits.xds !== null;
  return { needsRules, hasRules: false, store: redis === null };
}
