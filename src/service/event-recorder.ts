/** Records audit and abuse events to the Redis streams that EVENTS_STREAM names. */
import { hostname } from 'node:os';
import { AbuseMonitor } from '../core/events/abuse-monitor.ts';
import type { Audit } from '../core/events/event.ts';
import { HybridClock } from '../core/hlc/hybrid-clock.ts';
import type { DurationMs } from '../core/time.ts';
import { ErrorCounts } from '../counters/redis/error-counts.ts';
import { monotonicNow, wallNow } from '../runtime/clocks.ts';
import { Poller } from '../runtime/poller.ts';
import type { EventSettings, RedisSettings, Settings } from '../settings/settings.ts';
import { EventLog } from '../telemetry/events/event-log.ts';
import { resolveEventTarget } from '../telemetry/events/event-redis.ts';
import { StreamWriter } from '../telemetry/events/stream-writer.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { Telemetry } from '../telemetry/telemetry.ts';
import { createEventStreamLog } from './monitoring/event-logs.ts';
import { registerEventMetrics } from './monitoring/event-metrics.ts';

/** The abuse monitor summarizes each counter's rejections in events. This is how often it checks for due events. */
const SWEEP_MS: DurationMs = 1000;
/** The deadline for the final flush, which normally takes a few milliseconds. */
const STOP_MS_MAX: DurationMs = 500;

export type RecordingSettings = Settings & {
  readonly events: EventSettings;
  readonly redis: RedisSettings;
};

export interface EventRecorderOptions {
  readonly logger: Logger;
  readonly version: string;
  /** The worker number, or null in a single process or a supervisor. */
  readonly workerNumber: number | null;
}

export class EventRecorder {
  readonly clock = new HybridClock();
  readonly log: EventLog;
  readonly abuse: AbuseMonitor;
  readonly errors = new ErrorCounts();
  readonly audit: Audit;
  readonly #writer: StreamWriter;
  readonly #version: string;
  readonly #sweeper = new Poller(() => this.abuse.sweep(monotonicNow()));

  constructor(
    settings: RecordingSettings,
    { logger, version, workerNumber }: EventRecorderOptions,
  ) {
    this.#version = version;
    const { events, redis, quota } = settings;
    const destination = resolveEventTarget(redis, events, quota);
    const onEvent = createEventStreamLog(logger);
    const sink = new StreamWriter({
      redis: { ...destination.redis, errors: this.errors, onEvent },
      keys: destination.keys,
      taggedKeys: destination.taggedKeys,
      maxLength: events.maxLength,
      onReady: () => log.flushNow(),
    });
    const log = new EventLog({
      instance: formatInstanceName(settings, workerNumber),
      clock: this.clock,
      wall: wallNow,
      monotonic: monotonicNow,
      random: Math.random,
      sink,
    });
    this.log = log;
    this.#writer = sink;
    this.abuse = new AbuseMonitor(log.record);
    this.audit = (event) => log.record({ kind: 'audit', ...event });
  }

  register(telemetry: Telemetry): void {
    registerEventMetrics(telemetry, this.log, this.abuse, this.errors);
  }

  /** Connects in the background. */
  start(): void {
    this.#writer.start();
    this.#sweeper.start(SWEEP_MS);
    this.audit({ name: 'service-started', details: { version: this.#version, pid: process.pid } });
  }

  recordStopping(): void {
    this.audit({ name: 'service-stopping', details: {} });
  }

  /** Flushes pending events within STOP_MS_MAX. Never rejects. */
  async stop(): Promise<void> {
    this.#sweeper.stop();
    await this.log.close(STOP_MS_MAX);
    await this.#writer.close();
  }
}

/**
 * Returns the name of this process in events. A replica with QUOTA_PEERS uses its unique QUOTA_NODE_ID. Other replicas
 * use the host name, which in Kubernetes is the pod name.
 */
function formatInstanceName({ quota }: Settings, workerNumber: number | null): string {
  const name = quota.peers.length > 0 ? quota.nodeId : hostname();
  return workerNumber === null ? name : `${name}/${workerNumber}`;
}
