/** What `keep_periods` costs in store calls, and how it names its counters. */
import { expect, test } from 'vitest';
import { isValueWindow } from '../../../src/core/rules/window.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { ChargeGroup, ChargeListener } from '../../../src/limiter/counter-store.ts';
import { MarkerCall } from '../../../src/limiter/markers.ts';
import {
  createNonceGroup,
  createWitnesses,
  UsagePeriod,
} from '../../../src/limiter/usage/usage-counters.ts';
import { UsageRecorder } from '../../../src/limiter/usage/usage-recorder.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { testRule } from '../../support/rules.ts';
import { createWorld } from '../world.ts';

const RULES = parseTestDescriptors(`
domain: d
descriptors:
  - { key: kept, rate_limit: { unit: hour, requests_per_unit: 2, keep_periods: 1 } }
  - { key: 'any*', rate_limit: { unit: hour, requests_per_unit: 2, keep_periods: 1 } }
`);
/** The world's clock starts at 7200 s. */
const WORLD_START_MS = 7_200_000;

function setUp(hostMs = WORLD_START_MS) {
  const memory = new MemoryCounterStore({ now: () => WORLD_START_MS });
  const counts: Record<string, number> = {};
  const store = { termsCalls: 0, textCalls: 0, isDown: false, isReadOnly: false };
  const charge = (groups: readonly ChargeGroup[], listener: ChargeListener): void => {
    const terms = groups
      .flatMap(({ charges }) => charges)
      .filter(({ key }) => key.startsWith('usage,terms,'));
    if (terms.length > 0) store.termsCalls += 1;
    const hasText = groups.some(({ charges }) => charges.some(({ key }) => key.includes(',text,')));
    if (hasText) store.textCalls += 1;
    if (store.isDown || (store.isReadOnly && terms.some(({ hits }) => hits > 0))) {
      for (const check of groups.flatMap(({ charges }) => charges)) check.degraded = 'unavailable';
      return listener.onComplete(groups);
    }
    memory.charge(groups, listener);
    for (const { key, after } of groups.flatMap(({ charges }) => charges))
      if (/^usage,(?:allowed|rejected|unrecorded),/.test(key) && after > 0) counts[key] = after;
  };
  const usageRecorder = new UsageRecorder({
    store: { charge },
    keyPrefix: '',
    wallNow: () => hostMs,
    wasStalledSince: () => false,
  });
  return { counts, store, usageRecorder, world: createWorld(RULES, { usageRecorder }) };
}

test("reads a customer's terms once per minute, and again after a failure", () => {
  const { world, store, usageRecorder } = setUp();
  const countCalls = (client = 'a'): number => {
    store.termsCalls = 0;
    for (let request = 0; request < 5; request++) world.ask(`kept=${client}`);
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
  // A long value is not remembered.
  expect([128, 129].map((length) => countCalls('x'.repeat(length)))).toEqual([2, 6]);
});

test('writes the text of shared terms once between polls, and again if that write has failed', () => {
  const { world, store, usageRecorder } = setUp();
  const countWrites = (client: string): number => {
    store.textCalls = 0;
    world.ask(`kept=${client}`);
    return store.textCalls;
  };
  store.isReadOnly = true;
  expect(countWrites('a')).toBe(1);
  store.isReadOnly = false;
  expect(['a', 'b'].map(countWrites)).toEqual([1, 0]);
  usageRecorder.poll();
  expect(countWrites('c')).toBe(1);
});

test('records the usage of a wildcard key that is too long to cache', () => {
  const { world, counts } = setUp();
  const key = 'any'.padEnd(300, 'x');
  for (let request = 0; request < 3; request++) world.ask(`${key}=a`);
  expect(counts).toEqual({
    [`usage,allowed,7200,h1:d,300:${key}=a`]: 2,
    [`usage,rejected,7200,h1:d,300:${key}=a`]: 1,
  });
});

test('flags the period in which a reload has added keep_periods', () => {
  const { world, counts, usageRecorder } = setUp(WORLD_START_MS + 1);
  usageRecorder.onRulesLoaded(createWorld([{ key: 'kept', limit: '2/hour' }]).rules);
  usageRecorder.onRulesLoaded(world.rules);
  world.ask('kept=a');
  usageRecorder.poll();
  expect(counts).toHaveProperty(['usage,unrecorded,7200,h1:d,4:kept='], 1);
});

test('stores totals as payments, which are replayed, and terms as values, which are never added up', () => {
  const { window } = testRule().limit;
  const period = new UsagePeriod({
    keyPrefix: 'p:',
    scope: 'p:s=',
    window,
    start: 0,
    keptPeriods: 1,
  });
  const charges = [
    period.createCharge('allowed', 'a', 1),
    period.createCharge('allowed', 'a', 0),
    period.createCharge('terms', 'a', 1),
    ...createNonceGroup(new MarkerCall('', [period.createCharge('late', 'a', 1)], 0), 7).charges,
    ...createWitnesses('p:', 0).slice(-1),
  ];
  expect(charges.map((c) => [c.key, c.hits, c.isPayment, isValueWindow(c.limit.window)])).toEqual([
    ['p:usage,allowed,0,s=a', 1, true, false],
    ['p:usage,allowed,0,s=a', 0, false, false],
    ['p:usage,terms,0,s=a', 1, false, true],
    ['p:usage,text,0,s=nonce', 7, false, true],
    ['p:weir:usage-witness:7', 1, true, true],
  ]);
});

test("names the period by the store's clock if the host's clock is behind", () => {
  const { world, counts } = setUp(WORLD_START_MS - 5000);
  for (let request = 0; request < 3; request++) world.ask('kept=a');
  expect(counts).toEqual({
    'usage,allowed,7200,h1:d,4:kept=a': 2,
    'usage,rejected,7200,h1:d,4:kept=a': 1,
  });
});

test.each([
  ['unlimited: true', 'unlimited'],
  ['unit: day, requests_per_unit: 1, quota: leased', 'quota: leased'],
  ['unit: day, requests_per_unit: 1, algorithm: sliding_window', 'algorithm: sliding_window'],
])('a limits file cannot combine keep_periods with %s', (keys, other) => {
  const text = `domain: d\ndescriptors: [{ key: k, value: v, rate_limit: { ${keys}, keep_periods: 1 } }]`;
  expect(() => parseTestDescriptors(text)).toThrow(`keep_periods cannot be combined with ${other}`);
});
