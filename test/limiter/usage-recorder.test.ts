/** What `keep_periods` records for calls that test/combinations does not generate. */
import { expect, test } from 'vitest';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import type { ChargeGroup, ChargeListener } from '../../src/limiter/counter-store.ts';
import type { LimiterOptions } from '../../src/limiter/limiter.ts';
import { UsageRecorder } from '../../src/limiter/usage/usage-recorder.ts';
import { parseTestDescriptors } from '../support/limits-text.ts';
import { testDescriptor } from '../support/rules.ts';
import { createWorld } from './world.ts';

const RULES = parseTestDescriptors(`
domain: d
descriptors:
  - { key: kept, rate_limit: { unit: hour, requests_per_unit: 2, keep_periods: 1 } }
  - { key: locked, rate_limit: { unit: minute, requests_per_unit: 1, keep_periods: 1, block_for: 1h } }
  - { key: plain, rate_limit: { unit: hour, requests_per_unit: 2 } }
`);
/** The world's clock starts at 7200 s. */
const WORLD_START_MS = 7_200_000;

function setUp(options: Partial<LimiterOptions> = {}, hostMs = WORLD_START_MS) {
  const clock = { hostMs };
  const memory = new MemoryCounterStore({ now: () => WORLD_START_MS });
  const counts: Record<string, number> = {};
  const store = { termsCalls: 0, isDown: false, isRecovering: false };
  const charge = (groups: readonly ChargeGroup[], listener: ChargeListener): void => {
    const terms = groups
      .flatMap(({ charges }) => charges)
      .filter(({ key }) => key.startsWith('usage,terms,'));
    if (terms.length > 0) store.termsCalls += 1;
    if (store.isDown) {
      for (const check of groups.flatMap(({ charges }) => charges)) check.degraded = 'unavailable';
      return listener.onComplete(groups);
    }
    memory.charge(groups, listener);
    for (const { key, after } of groups.flatMap(({ charges }) => charges))
      if (/^usage,(?:allowed|rejected|refunded|late),/.test(key) && after > 0) counts[key] = after;
  };
  const usageRecorder = new UsageRecorder({
    store: { charge },
    keyPrefix: '',
    wallNow: () => clock.hostMs,
    isRecovering: () => store.isRecovering,
    wasStalledSince: () => false,
  });
  return {
    counts,
    store,
    clock,
    usageRecorder,
    world: createWorld(RULES, { usageRecorder, ...options }),
  };
}

test('writes nothing for a limit without keep_periods', () => {
  const { world, counts } = setUp();
  world.ask('plain=a');
  expect([counts, world.charged()]).toEqual([{}, 1]);
});

test("reads a customer's terms once per minute, and again after a failure", () => {
  const { world, store, usageRecorder } = setUp();
  const countCalls = (): number => {
    store.termsCalls = 0;
    for (let request = 0; request < 5; request++) world.ask('kept=a');
    return store.termsCalls;
  };
  store.isDown = true;
  expect(countCalls()).toBe(5);
  store.isDown = false;
  // The read finds no terms, so a write follows.
  expect([countCalls(), countCalls()]).toEqual([2, 0]);
  // The first poll starts a new minute.
  usageRecorder.poll();
  expect(countCalls()).toBe(1);
  usageRecorder.poll();
  expect(countCalls()).toBe(0);
});

test("names the period by the store's clock if the host's clock is behind", () => {
  const { world, counts } = setUp({}, WORLD_START_MS - 5000);
  for (let request = 0; request < 3; request++) world.ask('kept=a');
  expect(counts).toEqual({
    'usage,allowed,7200,h1:d,4:kept=a': 2,
    'usage,rejected,7200,h1:d,4:kept=a': 1,
  });
});

test('records the attempts during a lockout in the current period, not in the one in which the lockout ends', () => {
  const { world, counts } = setUp();
  for (let request = 0; request < 4; request++) world.ask('locked=a');
  expect(counts).toEqual({
    'usage,allowed,7200,m1:d,6:locked=a': 1,
    'usage,rejected,7200,m1:d,6:locked=a': 3,
  });
});

test('records a retry with an idempotency key once', () => {
  const { world, counts } = setUp();
  for (const requestId of ['1', '1', '2', '3', '3']) world.ask('kept=a', { requestId });
  expect(Object.values(counts)).toEqual([2, 1]);
});

test('records the rejections that the listener replays during overload', () => {
  const { world, counts } = setUp({ pressure: { isActive: true } });
  world.ask('kept=a', { hitsAddend: 2 });
  const response = world.ask('kept=a');
  const policy = 'kind' in response ? undefined : response.repeatPolicy;
  if (typeof policy === 'object') policy.onReused(40);
  expect(Object.values(counts)).toEqual([2, 41]);
});

test.each([
  ['unlimited: true', 'unlimited'],
  ['unit: day, requests_per_unit: 1, quota: leased', 'quota: leased'],
  ['unit: day, requests_per_unit: 1, algorithm: sliding_window', 'algorithm: sliding_window'],
])('a limits file cannot combine keep_periods with %s', (keys, other) => {
  const text = `domain: d\ndescriptors: [{ key: k, value: v, rate_limit: { ${keys}, keep_periods: 1 } }]`;
  expect(() => parseTestDescriptors(text)).toThrow(`keep_periods cannot be combined with ${other}`);
});

test.each([
  { outcome: 'counts in its period once its charge arrives', hasCharge: true, start: 7200 },
  { outcome: 'is late if no charge arrives', hasCharge: false, start: 3600 },
])('a refund that finds no hits after an outage $outcome', ({ hasCharge, start }) => {
  const { world, counts, store, clock, usageRecorder } = setUp();
  const pollAfter = (ms: number): boolean => {
    clock.hostMs += ms;
    usageRecorder.poll();
    return usageRecorder.hasPendingRefunds;
  };
  store.isRecovering = true;
  world.ask('kept=a', { descriptors: [testDescriptor('kept=a', { isNegativeHits: true })] });
  expect([pollAfter(3999), counts]).toEqual([true, {}]);
  if (hasCharge) world.ask('kept=a');
  expect(pollAfter(1)).toBe(false);
  expect(Object.keys(counts).map((key) => key.split(',', 3).slice(1).join(' '))).toEqual(
    hasCharge
      ? ['allowed 7200', `refunded ${start}`]
      : [`refunded ${start}`, 'late 7200', 'late 3600'],
  );
});

test('a refund that finds no hits keeps waiting for its charge while the store is down again', () => {
  const { world, counts, store, clock, usageRecorder } = setUp();
  store.isRecovering = true;
  world.ask('kept=a', { descriptors: [testDescriptor('kept=a', { isNegativeHits: true })] });
  store.isDown = true;
  clock.hostMs += 60_000;
  usageRecorder.poll();
  store.isDown = false;
  // The wait starts again, because the other replica could not replay the charge either.
  usageRecorder.poll();
  world.ask('kept=a');
  usageRecorder.poll();
  expect(counts).toEqual({
    'usage,allowed,7200,h1:d,4:kept=a': 1,
    'usage,refunded,7200,h1:d,4:kept=a': 1,
  });
});
