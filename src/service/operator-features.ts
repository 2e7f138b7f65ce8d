/**
 * Attaches the operator's features to the rate limiter: overrides and customer records, live queries, problems, the
 * traffic history, and the HTTP ports. A request can be decided without any of them. The record of edits and the usage
 * recorder follow each reload, so rule-loading.ts creates those.
 */

import type { DecisionSampler } from '../admin/live/decision-sampler.ts';
import { addDurabilitySources } from '../admin/problems/problem-sources.ts';
import type { Replica } from '../admin/replica/replica.ts';
import { viewLastReadings } from '../counters/guarded/last-readings.ts';
import {
  createOverrideController,
  type OverrideController,
} from '../customers/overrides/override-controller.ts';
import { createResetFollower } from '../customers/overrides/reset-follower.ts';
import type { OverLimitCache } from '../limiter/cache/over-limit-cache.ts';
import type { LimiterOptions } from '../limiter/limiter.ts';
import { TrafficRecorder } from '../limiter/traffic-recorder.ts';
import { monotonicNow } from '../runtime/clocks.ts';
import { pause } from '../runtime/waits.ts';
import type { Settings } from '../settings/settings.ts';
import { createReplicaFollower, createReplication, deferUntilAdminSeen } from './admin-follower.ts';
import { createHttpListeners } from './listeners/side-listeners.ts';
import { createDecisionSampler } from './monitoring/decision-log.ts';
import { RejectedClients } from './monitoring/rejected-clients.ts';
import { createReplica, type ReplicaDependencies } from './replica.ts';
import type { ReplicaContext } from './replica-sync.ts';
import type { LoadedRules, Observability } from './rule-loading.ts';
import type { SideListener } from './service.ts';
import { createRolloutGate } from './startup/rollout-gate.ts';
import type { CounterStores } from './stores/counter-stores.ts';

export interface OperatorDependencies extends Observability, LoadedRules {
  readonly stores: CounterStores;
  readonly overLimitCache: OverLimitCache | null;
  readonly isWorker: boolean;
}

type RequestPath = Pick<ReplicaDependencies, 'limiter' | 'rateLimit' | 'tracer'>;

export interface OperatorFeatures {
  readonly overrideController: OverrideController;
  /** All that the limiter knows of these features: it reads the overrides, and reports its decisions to the others. */
  readonly limiterHooks: Pick<
    LimiterOptions,
    | 'overrides'
    | 'decisionObserver'
    | 'unmatched'
    | 'rejectionLog'
    | 'clientLog'
    | 'rejectedClients'
    | 'traffic'
  >;
  /** Builds the parts that query the limiter. Call it once, before the service starts. */
  connect(path: RequestPath): Promise<{ replica: Replica; sideListeners: SideListener[] }>;
}

export function attachOperatorFeatures(
  settings: Settings,
  deps: OperatorDependencies,
): OperatorFeatures {
  const { rules, stores, usage, overLimitCache, telemetry, logger, health, edits } = deps;
  const { audit } = deps.events;
  addDurabilitySources(telemetry, stores, rules, usage);
  const rejectedClients = new RejectedClients(telemetry, monotonicNow);
  const sampler = createDecisionSampler(settings, logger, rules);
  const traffic = new TrafficRecorder();
  // `connect` sets this. Resets and credits arrive only after the service has started.
  let followResets: ReturnType<typeof createResetFollower> | undefined;
  const { nearLimitRatio } = settings.counters;
  const overrideController = createOverrideController(
    { rules, nearLimitRatio, onCredits: (credits) => void followResets?.(credits) },
    { logger, audit },
  );
  const overrides = overrideController.active;
  // Only an admin port reads the rejections, either this replica's or, through Redis, another's.
  const hasRejectionReader = (settings.server.admin ?? settings.redis) !== null;
  return {
    overrideController,
    limiterHooks: {
      overrides,
      decisionObserver: sampler,
      unmatched: sampler.unmatched,
      ...(hasRejectionReader && { rejectionLog: sampler.rejections, clientLog: sampler }),
      rejectedClients,
      traffic,
    },
    connect: async (path) => {
      followResets = createResetFollower({
        store: stores.store,
        overLimitCache,
        lastReadings: stores.redis && viewLastReadings(stores.memory, overrides),
        lockouts: path.limiter.lockouts,
        onLift: () => rejectedClients.forgetLockouts(),
        pause: (ms) => pause(ms, undefined).then(() => !health.isDraining),
      });
      const { replication, customerFollower } = createReplication(
        settings,
        { ...deps, overrides: overrideController },
        deps.isWorker ? 'worker' : 'single',
      );
      const replica = await createReplica(settings, {
        ...deps,
        ...path,
        overrides,
        sampler,
        traffic,
        lacksRecords: replication.lacksRecords,
      });
      const sideListeners = await createSideListeners(settings, deps.isWorker, customerFollower, {
        replication,
        overrides: overrideController,
        memory: stores.memory,
        replica,
        rules,
        edits,
        audit,
        health,
        logger,
        telemetry,
      });
      return { replica, sideListeners: [createSamplerTask(sampler), ...sideListeners] };
    },
  };
}

function createSamplerTask(sampler: DecisionSampler): SideListener {
  const listen = async (): Promise<number> => {
    sampler.start();
    return 0;
  };
  return { listen, close: async () => sampler.stop() };
}

/**
 * Builds the HTTP listeners and background tasks. A worker only keeps its customer limits up to date, because the
 * supervisor serves HTTP and syncs the overrides.
 */
async function createSideListeners(
  settings: Settings,
  isWorker: boolean,
  customerFollower: SideListener[],
  deps: ReplicaContext,
): Promise<SideListener[]> {
  const { health } = deps.replication;
  if (isWorker) return deferUntilAdminSeen(settings, customerFollower, health, null);
  const gate = createRolloutGate(settings, deps.rules, deps.replica);
  const context = { ...deps, replica: gate.replica };
  const followers = [...customerFollower, ...createReplicaFollower(settings, context)];
  const deferred = deferUntilAdminSeen(settings, followers, health, deps.logger);
  return [...deferred, gate.task, ...(await createHttpListeners(settings, context))];
}
