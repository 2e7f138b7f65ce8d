/** Settings for the event streams. groups/telemetry.ts validates them. */
import { defineRows, int, text } from '../row.ts';

export const EVENTS_ROWS = defineRows({ group: 'Events', origin: 'weir' }, [
  text('EVENTS_STREAM', '', {
    doc: 'Name of the Redis stream for [events](../guides/events.md). If unset, no events are recorded.',
  }),
  int('EVENTS_MAXLEN', '10000', [100, 10_000_000], {
    unit: 'entries',
    doc: 'Approximate number of entries that each stream retains.',
  }),
]);
