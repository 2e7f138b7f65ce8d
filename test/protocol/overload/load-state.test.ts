import { expect, test } from 'vitest';
import { EMPTY_SAMPLE } from '../../../src/protocol/overload/load-sample.ts';
import { NORMAL, OVERLOADED, stepLoad } from '../../../src/protocol/overload/load-state.ts';

const NOW = 10_000;
/** 100 ms without idle time, in which half of the calls time out. */
const FLOOD = { ...EMPTY_SAMPLE, atMs: 100, readMs: 80, calls: 1000, canceled: 500, late: 30 };
const TIMELY = { canceled: 0, late: 0 };
const SHEDDING = { readMs: 0, shed: 100, cacheHits: 800 };
const TASK = { hasTask: true };
const busyFor = (ms: number) => ({ kind: 'busy', sinceMs: NOW - ms }) as const;
const calmFor = (ms: number) => ({ kind: 'overloaded', calmSinceMs: NOW - ms }) as const;

test.each([
  ['idle time keeps the load normal', NORMAL, { idleMs: 3 }, NORMAL],
  ['a lack of it starts the measurement', NORMAL, { idleMs: 2.9 }, busyFor(0)],
  ['idle time ends the measurement', busyFor(900), { idleMs: 3 }, NORMAL],
  ['a burst is no overload', busyFor(59), {}, busyFor(59)],
  ['lasting timeouts are', busyFor(60), {}, OVERLOADED],
  ['three cancellations are no timeouts', busyFor(900), { canceled: 3 }, busyFor(900)],
  ['nor are hang-ups at a low latency', busyFor(900), { late: 0 }, busyFor(900)],
  ['few timeouts need longer', busyFor(499), { canceled: 150 }, busyFor(499)],
  ['but not forever', busyFor(500), { canceled: 4 }, OVERLOADED],
  ['timeouts beside a task need longer', busyFor(499), TASK, busyFor(499)],
  ['but not forever', busyFor(500), TASK, OVERLOADED],
  ['timely calls beside a task restart the wait', busyFor(499), { ...TASK, ...TIMELY }, busyFor(0)],
  ['shedding would not shorten other work', busyFor(900), { readMs: 19 }, busyFor(900)],
  ['responses are work too', busyFor(900), { readMs: 0, respondMs: 20 }, OVERLOADED],
  ['timeouts prolong an overload', calmFor(199), {}, OVERLOADED],
  ['so do shed calls', calmFor(199), { ...TIMELY, shed: 1 }, OVERLOADED],
  ['and cached responses', calmFor(199), { ...TIMELY, cacheHits: 1 }, OVERLOADED],
  ['idle time from shedding', calmFor(199), { idleMs: 50, respondMs: 10, shed: 900 }, OVERLOADED],
  ['idle time from the cache', OVERLOADED, { idleMs: 3.4, cacheHits: 500 }, OVERLOADED],
  ['more idle time than the cache saves', OVERLOADED, { idleMs: 3.6, cacheHits: 500 }, calmFor(0)],
  ['shed calls are work', OVERLOADED, { ...SHEDDING, respondMs: 10 }, OVERLOADED],
  ['but no more than served calls', OVERLOADED, { ...SHEDDING, respondMs: 9 }, calmFor(0)],
  ['shedding all calls saves no known time', OVERLOADED, { shed: 1000 }, OVERLOADED],
  ['timely calls start the calm', OVERLOADED, TIMELY, calmFor(0)],
  ['so does idle time', OVERLOADED, { idleMs: 50, shed: 1 }, calmFor(0)],
  ['a short calm may be a lull', calmFor(199), TIMELY, calmFor(199)],
  ['a longer one ends the overload', calmFor(200), TIMELY, NORMAL],
  ['even if a task leaves no idle time', calmFor(200), { ...TASK, readMs: 19 }, NORMAL],
])('%s', (_, load, change, expected) => {
  expect(stepLoad(load, { ...FLOOD, ...change }, 'hasTask' in change, NOW)).toEqual(expected);
});
