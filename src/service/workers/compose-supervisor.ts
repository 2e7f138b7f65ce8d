/**
 * Builds the supervisor: the parent process that loads the rules, owns the ports and reports the metrics of its
 * workers.
 */
import { fork } from 'node:child_process';
import type { Replica } from '../../admin/replica/replica.ts';
import { createOverrideController } from '../../customers/overrides/override-controller.ts';
import type { OverrideSet } from '../../customers/overrides/override-set.ts';
import { monotonicNow, wallNow } from '../../runtime/clocks.ts';
import { version } from '../../runtime/version.ts';
import { describeSettings } from '../../settings/describe-settings.ts';
import type { Settings } from '../../settings/settings.ts';
import { Logger } from '../../telemetry/logger.ts';
import {
  createReplicaFollower,
  createReplication,
  deferUntilAdminSeen,
} from '../admin-follower.ts';
import { createEditRecorder } from '../edits/edit-task.ts';
import { openEvents } from '../events.ts';
import { createLimitsSource } from '../limits-source.ts';
import { buildListenerOptions } from '../listeners/listener-options.ts';
import { createHttpListeners } from '../listeners/side-listeners.ts';
import { createErrorLog } from '../monitoring/error-log.ts';
import { createLeasedNotice } from '../monitoring/leased-notice.ts';
import { writeLog } from '../monitoring/log-output.ts';
import { createMetricsTask, createTelemetry, openStatsdReporter } from '../monitoring/metrics.ts';
import type { ReplicaContext } from '../replica-sync.ts';
import type { SideListener } from '../service.ts';
import { createRolloutGate } from '../startup/rollout-gate.ts';
import { getRedisProxy } from '../stores/redis-proxy.ts';
import { AcceptPort } from './accept-port.ts';
import { WORKER_ROLE } from './protocol.ts';
import { RestartPolicy } from './restart-policy.ts';
import { RetainedRules } from './retained-rules.ts';
import { RuleRollout } from './rule-rollout.ts';
import { Supervisor } from './supervisor.ts';
import { WorkerChild } from './worker-child.ts';
import { WorkerPool } from './worker-pool.ts';

/** How long startup waits to learn whether Redis is behind a proxy. */
const DETECTION_WAIT_MS = 1000;

export interface WorkerLaunchOptions {
  readonly workers: number;
  /** main.ts or its compiled form. */
  readonly entry: URL;
  readonly env: NodeJS.ProcessEnv;
}

export async function composeSupervisor(settings: Settings, launch: WorkerLaunchOptions) {
  const { workers } = launch;
  const logger = new Logger({ ...settings.log, write: writeLog, now: wallNow });
  const telemetry = await createTelemetry(settings, logger, settings.metrics.isEnabled);
  const events = await openEvents(settings, { logger, version, workerNumber: null });
  events.register(telemetry);
  const pool = new WorkerPool(workers, telemetry);
  const retainedRules = new RetainedRules();
  const rollout = new RuleRollout({ onCommitted: createRolloutLog(logger) });
  const warnAboutLeasedLimits = createLeasedNotice(settings, workers, logger);
  const edits = createEditRecorder(settings, logger);
  const rules = await createLimitsSource(settings, {
    edits,
    telemetry,
    logger,
    audit: events.audit,
    tap: (domain, slices) => retainedRules.tap(domain, slices),
    onLoaded: (set) => {
      void telemetry.rulesLoaded(set);
      rollout.offer(retainedRules.retain(set));
      warnAboutLeasedLimits(set);
    },
    onInitialized: () => rollout.markInitialized(),
  });
  const { audit } = events;
  const { nearLimitRatio } = settings.counters;
  const onChange = (set: OverrideSet): void => pool.setOverrides(set);
  const overrides = createOverrideController(
    { rules, nearLimitRatio, onChange },
    { logger, audit },
  );
  const statsdReporter = await openStatsdReporter(settings.metrics.statsd, telemetry, logger);
  const log = createErrorLog(logger);
  const { listen } = buildListenerOptions(settings);
  const replica: Replica = {
    ...pool.replica,
    isHealthy: () => supervisor.whyUnhealthy === null,
    whyUnhealthy: () => supervisor.whyUnhealthy,
    whyNotReady: () => supervisor.whyNotReady,
  };
  const sideListeners = await createSideListeners(settings, {
    overrides,
    rules,
    edits,
    logger,
    audit,
    telemetry,
    replica,
    health: null,
  });
  const supervisor: Supervisor = new Supervisor({
    workers,
    events,
    rules,
    rollout,
    pool,
    restarts: new RestartPolicy(workers),
    sideListeners: [...createMetricsTask(telemetry), ...sideListeners],
    reporter: statsdReporter,
    openPort: (onConnection) => new AcceptPort({ listen, onConnection, log }),
    start: (number, listener) => new WorkerChild(number, startProcess(launch, number), listener),
    monotonicNow,
    logger,
    drainDelayMs: settings.server.drainDelayMs,
    drainTimeoutMs: settings.server.drainTimeoutMs,
    description: { version, ...describeSettings(settings), workers },
  });
  return { supervisor, logger };
}

async function createSideListeners(
  settings: Settings,
  dependencies: Omit<ReplicaContext, 'replication'>,
): Promise<SideListener[]> {
  const { replication, customerFollower } = createReplication(settings, dependencies, 'supervisor');
  const gate = createRolloutGate(settings, dependencies.rules, dependencies.replica);
  const context = { ...dependencies, replica: gate.replica, replication };
  // Workers read customer limits themselves. The supervisor needs them only for its admin API and the snapshot file.
  const needsCustomerLimits = settings.server.admin !== null || settings.snapshotDirectory !== '';
  const followers = [
    ...(needsCustomerLimits ? customerFollower : []),
    ...createReplicaFollower(settings, context),
  ];
  const listeners = await createHttpListeners(settings, context);
  const detection = await createProxyDetection(settings);
  const deferred = deferUntilAdminSeen(settings, followers, replication.health, context.logger);
  return [gate.task, ...detection, ...deferred, ...listeners];
}

/** Only the workers have counter stores, so the supervisor detects a Redis proxy with a connection of its own. */
async function createProxyDetection({
  redis,
  counters: { keyPrefix },
}: Settings): Promise<SideListener[]> {
  if (redis === null || redis.isProxy) return [];
  const { resolveRedisForKey } = await import('../../telemetry/events/event-redis.ts');
  const { createProxyDetector } = await import('../../counters/redis/proxy/proxy-detector.ts');
  const options = { ...resolveRedisForKey(redis, ''), keyPrefix, startMaxMs: DETECTION_WAIT_MS };
  const detector = createProxyDetector(options, getRedisProxy(redis).recordDetection);
  if (detector === null) return [];
  // The workers report an unavailable Redis, and the detector keeps trying.
  const listen = (): Promise<number> =>
    detector.start().then(
      () => 0,
      () => 0,
    );
  return [{ listen, close: () => detector.close() }];
}

function startProcess(
  { entry, env, workers }: WorkerLaunchOptions,
  number: number,
): ReturnType<typeof fork> {
  return fork(entry, [WORKER_ROLE, String(number)], {
    // Replaces WORKERS=auto with the actual count. A worker needs the count during a Redis outage, when it enforces
    // 1/WORKERS of the replica's local fallback limit.
    env: { ...env, WORKERS: String(workers) },
    // Unlike JSON, this serialization preserves typed arrays and numbers such as Infinity.
    serialization: 'advanced',
  });
}

function createRolloutLog(logger: Logger): (version: number, lateWorkers: number) => void {
  return (rulesVersion, lateWorkers) => {
    if (lateWorkers > 0)
      logger.warn('some workers have not activated the latest rules yet', {
        version: rulesVersion,
        late: lateWorkers,
      });
    else logger.info('all workers have the latest rules', { version: rulesVersion });
  };
}
