import { EVENT_KINDS } from '../../core/events/event.ts';
import { FIRST_ID, parseId } from '../../telemetry/events/stream-id.ts';
import { FROM_NOW } from '../../telemetry/events/stream-reader.ts';
import { defineCommand, type OptionValues } from '../command.ts';
import { UsageError } from '../errors.ts';
import type { EventsQuery } from '../event-printer.ts';
import { parseInteger, rejectOptions } from '../options.ts';

/**
 * By default, another consumer takes over an event that stays unacknowledged for this long. A healthy consumer buffers
 * events to sort them, but for far less time.
 */
const CLAIM_AFTER_SECONDS = '60';
const CLAIM_AFTER_SECONDS_MIN = 5;
const CLAIM_AFTER_SECONDS_MAX = 7 * 24 * 3600;
const COUNT_MAX = 10 ** 12 - 1;
/** Redis accepts any group or consumer name. Weir allows only characters that are easy to tell apart in a terminal. */
const NAME_PATTERN = /^[\w.:@-]{1,200}$/;

const OPTIONS = {
  kind: { value: 'kind', choices: EVENT_KINDS, help: 'show only this kind of event' },
  from: {
    value: 'start',
    help: "start at a stream entry ID or a time such as 2026-11-24T10:00Z, or use '$' for new events only",
  },
  count: { value: 'n', help: 'stop after this many events' },
  follow: { help: 'keep waiting for new events' },
  json: { help: 'print one JSON object per line' },
  group: {
    value: 'name',
    help: 'consumer group: its consumers share the events, and unacknowledged events are redelivered',
  },
  consumer: { value: 'name', help: 'name of this consumer, unique within the group' },
  claimAfter: {
    value: 'seconds',
    help: `take over another consumer's unacknowledged events after this time (default: ${CLAIM_AFTER_SECONDS})`,
  },
} as const;

export const eventsCommand = defineCommand({
  name: 'events',
  summary: 'Print recorded audit and abuse events',
  details:
    "Reads the events from Redis and prints each once, in order. It uses the service's environment variables: EVENTS_STREAM, " +
    'REDIS_URL and the other REDIS_ settings. Missing events are reported on stderr.',
  options: OPTIONS,
  exitCodes: { 0: 'success', 1: 'Redis is unavailable' },
  async run(options, context) {
    const query = parseEventsQuery(options);
    // Loaded lazily, so that other commands do not load the Redis client.
    const { printEvents } = await import('../event-printer.ts');
    return printEvents(query, context);
  },
});

export function parseEventsQuery(options: OptionValues<typeof OPTIONS>): EventsQuery {
  const { kind, count, follow, json, claimAfter } = options;
  const group = parseGroup(options.group, options.consumer);
  if (group === null) rejectOptions({ claimAfter }, 'without --group');
  const seconds = claimAfter ?? CLAIM_AFTER_SECONDS;
  return {
    kinds: kind === undefined ? EVENT_KINDS : [kind],
    from: options.from === undefined ? FIRST_ID : parseStart(options.from),
    follow,
    countMax: count === undefined ? Infinity : parseInteger('--count', count, 1, COUNT_MAX),
    json,
    group,
    claimAfterMs:
      1000 *
      parseInteger('--claim-after', seconds, CLAIM_AFTER_SECONDS_MIN, CLAIM_AFTER_SECONDS_MAX),
  };
}

function parseStart(text: string): string {
  const id = text === FROM_NOW ? FROM_NOW : parseId(text);
  if (id !== null) return id;
  throw new UsageError(
    `invalid --from '${text}': expected an ID such as 1795000000000-0, a time such as 2026-11-24T10:00Z, or ${FROM_NOW}`,
  );
}

function parseGroup(name: string | undefined, consumer: string | undefined): EventsQuery['group'] {
  if (name === undefined && consumer === undefined) return null;
  if (name === undefined) throw new UsageError('--consumer requires --group');
  if (consumer === undefined)
    throw new UsageError('--group requires --consumer, a name that is unique within the group');
  const invalid = [name, consumer].find((text) => !NAME_PATTERN.test(text));
  if (invalid === undefined) return { name, consumer };
  throw new UsageError(`invalid name '${invalid}': use up to 200 letters, digits and _ . : @ -`);
}
