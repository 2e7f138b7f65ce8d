/**
 * Writes events to Redis over a dedicated connection, so they share no queue or deadline with the counters. A call that
 * gets no reply may or may not have been executed, and its batch is retried.
 */
import type { EventKind } from '../../core/events/event.ts';
import type { DurationMs } from '../../core/time.ts';
import type { ArgumentWriter } from '../../counters/redis/connection/command-writer.ts';
import { RedisConnection } from '../../counters/redis/connection/redis-connection.ts';
import { Endpoint, type ProxyKind } from '../../counters/redis/proxy/endpoint.ts';
import { type RedisStoreOptions, resolveRedisOptions } from '../../counters/redis/redis-options.ts';
import { loadScript } from '../../counters/redis/scripts/load.ts';
import type { EncodedEvent, EventSink, WriteOutcome } from './event-queue.ts';
import type { EventKeys } from './stream-entry.ts';

/** A server that is silent for longer is considered hung. */
const SILENCE_MAX_MS: DurationMs = 2000;
/** Events can wait, so reconnection backs off further than it does for counters. */
const RETRY_MS_MAX: DurationMs = 2000;
/** `isProxy: false` turns proxy detection on. */
const ENDPOINT_OPTIONS = {
  keyPrefix: '',
  keyFormat: 'exact',
  isProxy: false,
  needsScripts: true,
} as const;
const UNEXPECTED_REPLY_MESSAGE = 'UNEXPECTED reply from the append-events script';

export interface StreamWriterOptions {
  readonly redis: RedisStoreOptions;
  readonly keys: EventKeys;
  /** See EventStreamTarget. */
  readonly taggedKeys?: EventKeys;
  /** The approximate number of entries that a stream keeps. */
  readonly maxLength: number;
  /** Called on every successful connect. */
  readonly onReady: () => void;
}

export class StreamWriter implements EventSink {
  readonly #options: StreamWriterOptions;
  readonly #connection: RedisConnection;
  #keys: EventKeys;

  constructor(options: StreamWriterOptions) {
    this.#options = options;
    this.#keys = options.keys;
    const onProxy = (kind: ProxyKind): void => {
      if (kind === 'hash-slots') this.#keys = options.taggedKeys ?? options.keys;
    };
    const { address } = options.redis;
    const isSentinelOrCluster = 'sentinels' in address || 'slot' in address;
    const redis = resolveRedisOptions({
      ...options.redis,
      script: loadScript('append-events'),
      // A fixed address may be a proxy. `Endpoint` detects proxies, to avoid commands that make them disconnect.
      endpoint: isSentinelOrCluster ? null : new Endpoint({ ...ENDPOINT_OPTIONS, onProxy }),
      silenceMaxMs: SILENCE_MAX_MS,
      retryMaxMs: RETRY_MS_MAX,
    });
    this.#connection = new RedisConnection(redis, (isReady) => {
      if (isReady) options.onReady();
    });
  }

  /** Connects in the background and retries indefinitely. */
  start(): void {
    // The connection reports its own failures through `onEvent`.
    this.#connection.start().catch(() => {});
  }

  write(
    kind: EventKind,
    batch: readonly EncodedEvent[],
    done: (outcome: WriteOutcome) => void,
  ): void {
    const timer = setTimeout(() => this.#connection.drop(), SILENCE_MAX_MS).unref();
    const end = (outcome: WriteOutcome): void => {
      clearTimeout(timer);
      done(outcome);
    };
    this.#connection.call(
      { command: 'events', encode: (writer) => this.#encode(writer, kind, batch) },
      {
        onReply: (reply) => end(this.#parseReply(reply, batch.length)),
        onFailure: () => end({ kind: 'failed' }),
      },
    );
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  #encode(writer: ArgumentWriter, kind: EventKind, batch: readonly EncodedEvent[]): void {
    const [keys, { maxLength }] = [this.#keys, this.#options];
    writer.integer(2);
    writer.text(keys.streams[kind]);
    // A voter stays in one group for as long as it runs, so one fence serves the whole batch.
    const groupId = batch.findLast(({ term }) => term !== null)?.groupId ?? null;
    writer.text(groupId === null ? keys.fence : `${keys.fence}:${groupId}`);
    writer.integer(maxLength);
    writer.integer(batch.length);
    for (const { fields, term } of batch) {
      writer.text(term === null ? '' : String(term));
      writer.integer(fields.length);
      for (const field of fields) writer.text(field);
    }
  }

  #parseReply(reply: unknown, count: number): WriteOutcome {
    if (typeof reply === 'number' && reply >= 0 && reply <= count) {
      return { kind: 'written', fenced: reply };
    }
    this.#connection.reportReplyError(UNEXPECTED_REPLY_MESSAGE, 'events');
    return { kind: 'failed' };
  }
}
