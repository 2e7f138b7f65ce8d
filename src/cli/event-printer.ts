/** Reads recorded events from Redis and prints them. Missing and corrupt entries are reported on stderr. */
import type { EventKind, RecordedEvent } from '../core/events/event.ts';
import type { DurationMs } from '../core/time.ts';
import { escapeInvisible } from '../core/visible-text.ts';
import { createProxyDetector } from '../counters/redis/proxy/proxy-detector.ts';
import { RedisCommands } from '../counters/redis/redis-commands.ts';
import { resolveRedisOptions } from '../counters/redis/redis-options.ts';
import { type EventStreamTarget, resolveEventTarget } from '../telemetry/events/event-redis.ts';
import {
  EventReplay,
  ORDER_WINDOW_MS,
  type ReplayListener,
} from '../telemetry/events/event-replay.ts';
import { GroupReader } from '../telemetry/events/group-reader.ts';
import { ReplayRun } from '../telemetry/events/replay-run.ts';
import type { EventKeys } from '../telemetry/events/stream-entry.ts';
import { StreamReader } from '../telemetry/events/stream-reader.ts';
import { type Context, requireSettings } from './command.ts';
import { CommandError, ConfigurationError, ExitCode } from './errors.ts';
import type { Output } from './output/output.ts';

const REDIS_TIMEOUT_MS = 5000;
/** How long the command waits to learn whether Redis is behind a proxy. */
const DETECTION_WAIT_MS = 2000;

export interface EventsQuery {
  readonly kinds: readonly EventKind[];
  /** A stream entry ID, or FROM_NOW (`$`) for new events only. */
  readonly from: string;
  readonly follow: boolean;
  readonly countMax: number;
  readonly json: boolean;
  /** Null unless `--group` is given. */
  readonly group: { readonly name: string; readonly consumer: string } | null;
  readonly claimAfterMs: DurationMs;
}

export async function printEvents(
  query: EventsQuery,
  { env, terminal, output }: Context,
): Promise<ExitCode> {
  const { kinds, from, group, claimAfterMs, countMax } = query;
  const { events, redis, quota } = requireSettings(env);
  if (events === null || redis === null) {
    throw new ConfigurationError(
      "events are not configured: set EVENTS_STREAM and REDIS_URL to the service's values",
    );
  }
  const source = resolveEventTarget(redis, events, quota);
  const timeouts = { startMaxMs: REDIS_TIMEOUT_MS, connectTimeoutMs: REDIS_TIMEOUT_MS };
  const commands = new RedisCommands(resolveRedisOptions({ ...source.redis, ...timeouts }));
  const keys = redis.isProxy ? source.keys : await detectKeys(source);
  const streams = kinds.map((kind) => ({ kind, key: keys.streams[kind] }));
  try {
    await new ReplayRun({
      reader:
        group === null
          ? new StreamReader(commands, streams, from)
          : new GroupReader(commands, streams, {
              group: group.name,
              consumer: group.consumer,
              from,
              claimAfterMs,
            }),
      replay: new EventReplay(
        { windowMs: ORDER_WINDOW_MS, isShared: group !== null, countMax },
        createListener(query, output),
      ),
      isFollowing: query.follow,
      windowMs: ORDER_WINDOW_MS,
      signal: terminal.signal,
      monotonic: () => performance.now(),
      onError: (text) => output.printError(`weir: ${text}`),
    }).run();
    return ExitCode.OK;
  } catch (error) {
    throw new CommandError((error as Error).message);
  } finally {
    commands.close();
  }
}

/** Chooses the keys as StreamWriter does. If Redis is unavailable, the first read reports that. */
async function detectKeys({ redis, keys, taggedKeys }: EventStreamTarget): Promise<EventKeys> {
  let detected = keys;
  const detector = createProxyDetector({ ...redis, startMaxMs: DETECTION_WAIT_MS }, (kind) => {
    if (kind === 'hash-slots') detected = taggedKeys;
  });
  await detector?.start().catch(() => {});
  await detector?.close();
  return detected;
}

function createListener({ json }: EventsQuery, output: Output): ReplayListener {
  return {
    event: (event, id, isLate) =>
      output.print(json ? formatEventJson(event, id, isLate) : formatEventText(event, isLate)),
    missing: ({ instance, incarnation, kind }, from, to) => {
      const range = from === to ? `event ${from}` : `events ${from} to ${to}`;
      output.printError(
        `weir: missing ${kind} ${range} from ${JSON.stringify(instance)}, incarnation ${incarnation}`,
      );
    },
    corrupt: ({ kind, id }, problem) =>
      output.printError(`weir: invalid ${kind} entry ${id}: ${problem}`),
  };
}

/** `id` is the ID of the stream entry. */
export function formatEventJson(event: RecordedEvent, id: string, isLate: boolean): string {
  const { at, kind, name, instance, incarnation, sequence, term, details } = event;
  return escapeInvisible(
    JSON.stringify({
      id,
      time: new Date(at.wallMs).toISOString(),
      counter: at.counter,
      kind,
      name,
      instance,
      incarnation,
      sequence,
      ...(term === null ? {} : { term }),
      ...(isLate ? { late: true } : {}),
      details,
    }),
  );
}

/**
 * For example `2026-11-24T10:00:00.123Z+0 audit weir-0#7 rules-loaded version=3 …`. `+0` is the logical clock's
 * counter, and `#7` is the sequence number.
 */
export function formatEventText(event: RecordedEvent, isLate: boolean): string {
  const { at, kind, name, instance, sequence, term, details } = event;
  const fields = [
    `${new Date(at.wallMs).toISOString()}+${at.counter}`,
    kind,
    `${quoteIfNeeded(instance)}#${sequence}`,
    name,
  ];
  if (term !== null) fields.push(`term=${term}`);
  for (const [detail, value] of Object.entries(details)) {
    const text = typeof value === 'string' ? quoteIfNeeded(value) : String(value);
    fields.push(`${quoteIfNeeded(detail)}=${text}`);
  }
  if (isLate) fields.push('(late)');
  return escapeInvisible(fields.join(' '));
}

/** Quotes text that is empty or contains a space, a quote or another ambiguous character. */
function quoteIfNeeded(text: string): string {
  return /^[\w.:/@,{}*|+-]+$/.test(text) ? text : JSON.stringify(text);
}
