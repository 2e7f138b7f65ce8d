/** Helpers for event writers and readers that share one Redis. */
import { Redis } from 'ioredis';
import { expect, onTestFinished } from 'vitest';
import type { RecordedEvent } from '../../../src/core/events/event.ts';
import { EVENT_KINDS } from '../../../src/core/events/event.ts';
import { decodeEvent } from '../../../src/core/events/event-codec.ts';
import { HybridClock } from '../../../src/core/hlc/hybrid-clock.ts';
import { ErrorCounts } from '../../../src/counters/redis/error-counts.ts';
import { RedisCommands } from '../../../src/counters/redis/redis-commands.ts';
import {
  type RedisStoreOptions,
  resolveRedisOptions,
} from '../../../src/counters/redis/redis-options.ts';
import { EventLog } from '../../../src/telemetry/events/event-log.ts';
import {
  EventReplay,
  type EventReplayOptions,
} from '../../../src/telemetry/events/event-replay.ts';
import { ReplayRun } from '../../../src/telemetry/events/replay-run.ts';
import type { EntryReader } from '../../../src/telemetry/events/stream-entry.ts';
import { buildEventKeys } from '../../../src/telemetry/events/stream-entry.ts';
import { StreamReader } from '../../../src/telemetry/events/stream-reader.ts';
import { StreamWriter } from '../../../src/telemetry/events/stream-writer.ts';
import { until } from '../../support/child.ts';
import { type RedisServer, startRedis } from '../../support/redis/redis-server.ts';

export const STREAM = 'test:events';

export type RedisTarget = Pick<RedisStoreOptions, 'address' | 'tls' | 'username' | 'password'>;

export interface ReplicaOptions {
  readonly instance?: string;
  readonly wall?: () => number;
  readonly isCluster?: boolean;
  readonly maxLength?: number;
  readonly stream?: string;
}

/** An event log with its stream writer. */
export class Replica {
  readonly clock = new HybridClock();
  readonly errors = new ErrorCounts();
  readonly wall: () => number;
  readonly log: EventLog;
  readonly writer: StreamWriter;

  constructor(target: RedisTarget, options: ReplicaOptions = {}) {
    const { instance = 'weir-0', wall = Date.now, maxLength = 10_000 } = options;
    const { isCluster = false, stream = STREAM } = options;
    this.wall = wall;
    this.writer = new StreamWriter({
      redis: { keyFormat: 'exact', errors: this.errors, connectTimeoutMs: 5000, ...target },
      keys: buildEventKeys(stream, 'group', isCluster),
      maxLength,
      onReady: () => this.log.flushNow(),
    });
    this.log = new EventLog({
      instance,
      clock: this.clock,
      wall,
      monotonic: () => performance.now(),
      random: Math.random,
      sink: this.writer,
    });
    this.writer.start();
    onTestFinished(() => this.close());
  }

  audit(version: number, term?: number, groupId: string | null = null): void {
    const details = { version };
    const event = { kind: 'audit', name: 'rules-loaded', details } as const;
    this.log.record(term === undefined ? event : { ...event, term, groupId });
  }

  abuse(key: string): void {
    this.log.record({ kind: 'abuse', name: 'over-limit', details: { key } });
  }

  waitForWritten(count: number): Promise<unknown> {
    const sum = (): number => this.log.queues.audit.written + this.log.queues.abuse.written;
    return until(sum, (written) => written >= count);
  }

  async waitForError(errorClass: string): Promise<void> {
    await expect.poll(() => this.errorClasses).toContain(errorClass);
  }

  get queued(): number {
    return this.log.queues.audit.queued + this.log.queues.abuse.queued;
  }

  get errorClasses(): string[] {
    return [...new Set([...this.errors.entries()].map(({ labels }) => labels.class))];
  }

  async close(): Promise<void> {
    await this.log.close(100);
    await this.writer.close();
  }
}

export interface Fixture {
  readonly server: RedisServer;
  readonly target: RedisTarget;
  /** A direct client for inspecting and disrupting the server. */
  readonly redis: Redis;
  replica(options?: ReplicaOptions): Replica;
}

export async function startFixture(args: readonly string[] = []): Promise<Fixture> {
  const server = await startRedis({ args });
  const redis = new Redis(server.port, { retryStrategy: () => 50 });
  redis.on('error', () => {});
  const target = { address: { host: '127.0.0.1', port: server.port } };
  onTestFinished(async () => {
    redis.disconnect();
    await server.stop();
  });
  return { server, target, redis, replica: (options) => new Replica(target, options) };
}

/** Returns the events of both streams in stored order. */
export async function readStoredEvents(redis: Redis, stream = STREAM): Promise<RecordedEvent[]> {
  const keys = Object.values(buildEventKeys(stream, 'group', false).streams);
  const lists = await Promise.all(keys.map((key) => redis.xrange(key, '-', '+')));
  return lists.flat().map(([, fields]) => {
    const decoded = decodeEvent(fields);
    if ('problem' in decoded) throw new Error(decoded.problem);
    return decoded.event;
  });
}

export function createCommands(target: RedisTarget): RedisCommands {
  const commands = new RedisCommands(
    resolveRedisOptions({
      keyFormat: 'exact',
      startMaxMs: 5000,
      connectTimeoutMs: 5000,
      ...target,
    }),
  );
  onTestFinished(() => commands.close());
  return commands;
}

export function listStreams(isCluster = false, stream = STREAM) {
  const { streams } = buildEventKeys(stream, 'group', isCluster);
  return EVENT_KINDS.map((kind) => ({ kind, key: streams[kind] }));
}

/** Collects a reader's output. `run` resolves at the end of the streams. */
export class ReplayOutput {
  readonly lines: string[] = [];
  readonly events: RecordedEvent[] = [];
  readonly ids: string[] = [];
  readonly missing: string[] = [];
  readonly corrupt: string[] = [];
  readonly errors: string[] = [];

  async run(
    reader: EntryReader,
    options: Partial<EventReplayOptions> & { readonly signal?: AbortSignal } = {},
  ): Promise<this> {
    const { signal, ...rest } = options;
    const windowMs = rest.windowMs ?? 50;
    const replay = new EventReplay(
      { windowMs, isShared: false, countMax: Infinity, ...rest },
      {
        event: (event, id, isLate) => {
          this.events.push(event);
          this.ids.push(id);
          const { instance, sequence, kind } = event;
          this.lines.push(`${instance} ${kind} ${sequence}${isLate ? ' late' : ''}`);
        },
        missing: ({ instance }, from, to) => this.missing.push(`${instance} ${from}-${to}`),
        corrupt: ({ id }, problem) => this.corrupt.push(`${id}: ${problem}`),
      },
    );
    await new ReplayRun({
      reader,
      replay,
      isFollowing: signal !== undefined,
      windowMs,
      signal: signal ?? new AbortController().signal,
      monotonic: () => performance.now(),
      onError: (text) => this.errors.push(text),
    }).run();
    return this;
  }
}

export function readAll(
  target: RedisTarget,
  from = '0-0',
  isCluster = false,
): Promise<ReplayOutput> {
  return new ReplayOutput().run(
    new StreamReader(createCommands(target), listStreams(isCluster), from),
  );
}
