/**
 * A replica without ADMIN_PORT still applies the overrides and customer limits (permanent limits for one descriptor)
 * that operators set through other replicas. A follower is a background task that reads them from Redis. Followers
 * normally start once Redis shows that some replica has an admin port. Until then, this replica only polls a few keys,
 * so a deployment without an admin port needs no extra Redis permissions.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { TrafficHistory } from '../admin/judge/traffic-history.ts';
import { formatHashTag } from '../core/hash-tag.ts';
import type { DurationMs } from '../core/time.ts';
import {
  REPLICATION_PROBLEMS,
  ReplicationHealth,
  SNAPSHOT_NAMES,
} from '../customers/replication/replication-health.ts';
import { wallNow } from '../runtime/clocks.ts';
import { awaitWithin } from '../runtime/waits.ts';
import type { RedisSettings, Settings } from '../settings/settings.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { ReplicaContext, Replication } from './replica-sync.ts';
import type { SideListener } from './service.ts';
import { getRedisProxy } from './stores/redis-proxy.ts';
import type { SharedRedis } from './stores/shared-redis.ts';
import { SyncRunner } from './sync-runner.ts';

const PROBE_INTERVAL_MS: DurationMs = 500;
/** An admin port keeps the registry alive while it can write, so only one probe in this many looks for older writes. */
const FULL_PROBE_INTERVAL = 20;
/** After an outage, a write can precede the next heartbeat, so this many more probes look for it. */
const RECOVERY_PROBES = 3;
/** How long startup waits for the first poll of Redis. */
const FIRST_PROBE_TIMEOUT_MS: DurationMs = 1000;
/** The reply of PTTL for a key that does not exist. */
const NO_KEY = -2;
const RECORDS_DENIED =
  'Redis has refused this replica since it started (noperm). The REDIS_AUTH user may not read the customer records: docs/guides/redis.md lists the required commands.';

interface Follower extends SideListener {
  /** `isLate` means that Redis had nothing to follow when this replica started. */
  listen(isLate?: boolean): Promise<number>;
}

/**
 * `customerFollower` is the task that loads the customer limits and follows their changes. It does nothing without
 * Redis or behind a Redis proxy. Startup waits for the limits to load, except in the supervisor process, which serves
 * no requests.
 *
 * A new replica is not ready while it may not read the limits, because it would ignore plans and blocks. A replica that
 * started before there were any stays ready, or the first one would take all replicas out of service together.
 */
export function createReplication(
  settings: Settings,
  context: Pick<ReplicaContext, 'telemetry' | 'overrides' | 'logger' | 'health'>,
  role: 'single' | 'worker' | 'supervisor',
): { replication: Replication; customerFollower: Follower[] } {
  const { telemetry, overrides, logger } = context;
  const health = new ReplicationHealth();
  telemetry.register('weir_replication_problem', () =>
    REPLICATION_PROBLEMS.map((problem) => ({
      labels: { problem },
      value: Number(health.has(problem)),
    })),
  );
  const traffic = new TrafficHistory({ wallNow });
  const { redis, snapshotDirectory: directory } = settings;
  if (redis === null)
    return {
      replication: {
        health,
        traffic,
        lacksRecords: () => false,
        openCustomerStore: async () => null,
      },
      customerFollower: [],
    };
  const proxy = getRedisProxy(redis);
  const onDenied = (isDenied: boolean): void =>
    context.health?.setRecordRefusal(isDenied ? RECORDS_DENIED : null);
  const startFeed = async (isLate: boolean) => {
    const { openSharedRedis } = await import('./stores/shared-redis.ts');
    const { CustomerLimitFeed } = await import('../customers/store/feed.ts');
    const { isPermissionError } = await import('../counters/redis/redis-commands.ts');
    const shared = openSharedRedis(redis, settings);
    const snapshot = directory === '' ? null : { directory, isReadOnly: role === 'worker' };
    const feed = new CustomerLimitFeed({
      ...shared,
      overrides: overrides.active,
      snapshot,
      health,
      logger,
      ...(!isLate && { access: { isPermissionError, onDenied } }),
    });
    return { feed, shared, loaded: feed.start() };
  };
  let started: ReturnType<typeof startFeed> | undefined;
  const startOnce = (isLate = false) => (started ??= startFeed(isLate));
  const listen = async (isLate?: boolean): Promise<number> => {
    if (proxy.splitsKeys) return 0;
    const { loaded } = await startOnce(isLate);
    if (role !== 'supervisor') await loaded;
    return 0;
  };
  const close = async (): Promise<void> => {
    const running = await started;
    await running?.feed.stop();
    running?.shared.redis.close();
  };
  proxy.onKeysSplit(() => {
    void close().then(() => {
      onDenied(false);
      for (const problem of ['customers_out_of_sync', 'customers_lost'] as const)
        health.report(problem, null);
    });
  });
  const openCustomerStore = async () => (proxy.splitsKeys ? null : (await startOnce()).feed.store);
  const lacksRecords = (): boolean => !health.areRecordsKnown && !proxy.splitsKeys;
  return {
    replication: { health, traffic, lacksRecords, openCustomerStore },
    customerFollower: [{ listen, close }],
  };
}

/**
 * Returns a task that syncs overrides and heartbeats through Redis. Returns no task if this replica has an admin port,
 * because `AdminServer` then starts the sync.
 */
export function createReplicaFollower(settings: Settings, context: ReplicaContext): SideListener[] {
  if (settings.server.admin !== null) return [];
  const sync = new SyncRunner(settings, context);
  return [
    {
      listen: () => sync.start().then(() => 0),
      close: () => sync.stop(),
      flush: () => sync.flush(),
    },
  ];
}

/**
 * Delays `followers` until some replica on the same Redis has an admin port. There is no delay if this replica has an
 * admin port itself, or has a snapshot file of overrides or customer limits to load. `logger` is null in a worker,
 * whose supervisor logs the same warning.
 */
export function deferUntilAdminSeen(
  settings: Settings,
  followers: Follower[],
  health: ReplicationHealth,
  logger: Logger | null,
): SideListener[] {
  if (settings.server.admin !== null) return followers;
  if (settings.redis === null || followers.length === 0) return [];
  const { snapshotDirectory: directory } = settings;
  const paths =
    directory === '' ? [] : Object.values(SNAPSHOT_NAMES).map((name) => join(directory, name));
  if (paths.some((path) => existsSync(path))) return followers;
  return [new AdminProbe(settings.redis, settings, followers, { health, logger })];
}

/** Polls Redis for a sign that some replica has an admin port, and then starts the followers. */
class AdminProbe implements SideListener {
  readonly #redis: RedisSettings;
  readonly #settings: Settings;
  readonly #followers: readonly Follower[];
  readonly #health: ReplicationHealth;
  readonly #logger: Logger | null;
  #shared: SharedRedis | null = null;
  #timer: NodeJS.Timeout | undefined;
  /** Null until the followers are started. */
  #started: Promise<unknown> | null = null;
  #hasSeenNoAdmin = false;
  #wasDenied = false;
  #isClosed = false;

  constructor(
    redis: RedisSettings,
    settings: Settings,
    followers: readonly Follower[],
    { health, logger }: { health: ReplicationHealth; logger: Logger | null },
  ) {
    this.#redis = redis;
    this.#settings = settings;
    this.#followers = followers;
    this.#health = health;
    this.#logger = logger;
  }

  /** If the first poll finds an admin port in time, waits until the followers have started. */
  async listen(): Promise<number> {
    const { openSharedRedis } = await import('./stores/shared-redis.ts');
    this.#shared = openSharedRedis(this.#redis, this.#settings);
    await awaitWithin(this.#probe(this.#shared), FIRST_PROBE_TIMEOUT_MS);
    await this.#started;
    return 0;
  }

  async close(graceMs: DurationMs): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#shared?.redis.close();
    if (this.#started === null) return;
    await awaitWithin(this.#started, graceMs);
    await Promise.all(this.#followers.map((follower) => follower.close(graceMs)));
  }

  async flush(): Promise<void> {
    await Promise.all(this.#followers.map(async (follower) => follower.flush?.()));
  }

  async #probe(shared: SharedRedis, number = 0): Promise<void> {
    const { key, redis } = shared;
    const tag = formatHashTag(key);
    const recordsKey = `${key}:standing${tag}`;
    // The keys hold the replica registry, the overrides and the customer limits. If any key exists, some replica has an
    // admin port. The registry alone is not enough, because it expires, while the records still apply.
    const keys = [`${key}:replicas${tag}`, key, recordsKey];
    // A replica that was ready while it could not look stays ready, or granting PTTL would take out all replicas.
    const isLate = this.#hasSeenNoAdmin || this.#wasDenied;
    const probed = number <= 0 ? keys : keys.slice(0, 1);
    const { isPermissionError } = await import('../counters/redis/redis-commands.ts');
    const toReply = (error: unknown): null => {
      // The counter store already logs that Redis is unavailable.
      if (isPermissionError(error)) this.#reportDenied();
      return null;
    };
    const hasKey = async (name: string): Promise<boolean> => {
      try {
        return (await redis.call('PTTL', [name])) !== NO_KEY;
      } catch (error) {
        if (!isPermissionError(error)) throw error;
      }
      // A user without PTTL may still read the records. Only HLEN shows that, because counting needs GET too.
      if (name !== key) return (await redis.call('HLEN', [name])) !== 0;
      await redis.call('HLEN', [recordsKey]);
      return (await redis.call('GET', [key])) !== null;
    };
    const found = await Promise.all(probed.map((name) => hasKey(name).catch(toReply)));
    if (!this.#isClosed && !found.includes(true)) {
      this.#hasSeenNoAdmin ||= !found.includes(null);
      this.#health.areRecordsKnown = this.#hasSeenNoAdmin || this.#wasDenied;
      const next = found.includes(null) ? -RECOVERY_PROBES : (number + 1) % FULL_PROBE_INTERVAL;
      this.#timer = setTimeout(() => void this.#probe(shared, next), PROBE_INTERVAL_MS).unref();
      return;
    }
    redis.close();
    if (this.#isClosed) return;
    this.#started = Promise.all(this.#followers.map((follower) => follower.listen(isLate)));
  }

  #reportDenied(): void {
    if (this.#wasDenied) return;
    this.#wasDenied = true;
    this.#logger?.warn(
      'cannot look for overrides and customer records: this replica ignores them',
      {
        advice:
          'if any replica sets ADMIN_PORT, grant the REDIS_AUTH user +pttl and the other permissions in docs/guides/redis.md',
      },
    );
  }
}
