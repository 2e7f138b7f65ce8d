/** Concurrency limits. */
import { describe, expect, test } from 'vitest';
import type { RateLimitResponse } from '../../src/core/verdict/response.ts';
import { findSlot, SLOT_KEY } from '../../src/core/verdict/slots.ts';
import { type TestDescriptor, testDescriptor, testLimit } from '../support/rules.ts';
import { createFallbackStore } from './outage.ts';
import { createWorld, summarize, type World } from './world.ts';

const concurrent = (requestsPerUnit: number) =>
  testLimit({ requestsPerUnit, unit: 0, expiresMs: 20_000, label: 'concurrent' });
const rules: TestDescriptor[] = [
  { key: 'tenant', limit: concurrent(2) },
  { key: 'both', limit: '3/hour', additionalLimits: [concurrent(2)] },
  { key: 'user', limit: '1/hour' },
  { key: 'trial', limit: concurrent(1), shadowMode: true },
];

/** Returns the response's `weir_place`. */
function getSlotToken(answer: ReturnType<World['ask']>): string | undefined {
  return (answer as RateLimitResponse).dynamicMetadata?.[SLOT_KEY] as string | undefined;
}

/** Sends an end-of-stream call. An empty token names no slot. */
function release({ ask }: World, text: string, token = ''): string {
  const { entries, ...rest } = testDescriptor(text, { isNegativeHits: true });
  const named = token === '' ? entries : [...entries, { key: SLOT_KEY, value: token }];
  return summarize(ask('', { descriptors: [{ ...rest, entries: named }] }));
}

test('finds the slot of each counter in the token of an earlier release', () => {
  const slots = ['ab', 'b', 'c'].map((key) => findSlot(key, '2e9:10,2q:-z'));
  expect(slots).toEqual([36, -35, 0]);
});

describe('a concurrency limit', () => {
  test('gives a slot to an allowed request until it ends, and none to a rejected one', () => {
    const world = createWorld(rules);
    const first = world.ask('tenant=a');
    expect([summarize(first), getSlotToken(first)]).toEqual([
      'OK | OK 1',
      expect.stringMatching(/^\w+:\w+$/),
    ]);
    world.ask('tenant=a');
    const rejected = world.ask('tenant=a');
    expect([summarize(rejected), getSlotToken(rejected)]).toEqual(['OVER | OVER 0', undefined]);
    expect(release(world, 'tenant=a', getSlotToken(first))).toBe('OK | OK 1');
    expect(summarize(world.ask('tenant=a'))).toBe('OK | OK 0');
  });

  test('ignores the release of an expired, foreign or malformed slot', () => {
    const world = createWorld(rules);
    const old = getSlotToken(world.ask('tenant=a'));
    const other = getSlotToken(world.ask('tenant=b'));
    world.clock += 21_000;
    world.ask('tenant=a');
    world.ask('tenant=a');
    for (const token of [old, other, 'x', 'x:', ',,:', `${old?.split(':')[0]}:-zz`]) {
      expect(release(world, 'tenant=a', token), token).toBe('OK | OK 0');
    }
  });

  test('gives a request one slot at each matching limit', () => {
    const world = createWorld(rules);
    const tokens = getSlotToken(world.ask('tenant=a;tenant=b;both=c'));
    expect(tokens).toMatch(/^\w+:\w+,\w+:\w+,\w+:\w+$/);
    expect(['tenant=a', 'tenant=b', 'both=c'].map((text) => release(world, text, tokens))).toEqual([
      'OK | OK 2',
      'OK | OK 2',
      'OK | OK 2',
    ]);
  });

  test('releases the slot if the response was not delivered', () => {
    const world = createWorld(rules);
    const { onUndelivered } = world.ask('tenant=a') as RateLimitResponse;
    expect(summarize(world.ask('tenant=a'))).toBe('OK | OK 0');
    onUndelivered?.();
    expect(summarize(world.ask('tenant=a'))).toBe('OK | OK 0');
    expect(world.stats.get('tenant.concurrent')).toMatchObject({ totalNegativeHits: 1 });
  });

  test.each([
    ['another limit rejects', 'user=u'],
    ['quota rules reject', 'quota=q'],
  ])('takes no slot if %s the request', (_, exhausted) => {
    const world = createWorld([...rules, { key: 'quota', limit: '1/hour', quotaMode: true }]);
    world.ask(exhausted);
    for (let turn = 0; turn < 3; turn += 1) {
      const rejected = world.ask(`tenant=a;${exhausted}`);
      expect(summarize(rejected)).toBe('OVER | OK 2 | OVER 0');
      expect(getSlotToken(rejected)).toBeUndefined();
    }
    expect(summarize(world.ask('tenant=a'))).toBe('OK | OK 1');
  });

  test('gives a retry the slot of its first attempt, even if that response was not delivered', () => {
    const world = createWorld(rules);
    const first = world.ask('tenant=a', { requestId: 'r' }) as RateLimitResponse;
    first.onUndelivered?.();
    expect(getSlotToken(world.ask('tenant=a', { requestId: 'r' }))).toBe(getSlotToken(first));
    expect(summarize(world.ask('tenant=a'))).toBe('OK | OK 0');
  });

  test('combines with a rate limit, and a release frees only the slot', () => {
    const world = createWorld(rules);
    const tokens = [world.ask('both=a'), world.ask('both=a')].map(getSlotToken);
    expect(summarize(world.ask('both=a'))).toBe('OVER | OVER 0');
    for (const token of tokens) release(world, 'both=a', token);
    expect(summarize(world.ask('both=a'))).toBe('OK | OK 0');
    expect(summarize(world.ask('both=a'))).toBe('OVER | OVER 0');
  });

  test('gives no slot to a request that is allowed only by shadow mode', () => {
    const world = createWorld(rules);
    world.ask('trial=a');
    const beyond = world.ask('trial=a');
    expect([summarize(beyond), getSlotToken(beyond)]).toEqual(['OK | OK 0', undefined]);
    expect(world.stats.get('trial.concurrent')).toMatchObject({ shadowMode: 1 });
  });

  test('releases the oldest slot if none is named', () => {
    const world = createWorld(rules);
    world.ask('tenant=a');
    world.ask('tenant=a');
    expect(release(world, 'tenant=a')).toBe('OK | OK 1');
  });

  test('can be scaled by an override', () => {
    const world = createWorld(rules);
    const terms = { untilMs: world.clock + 60_000, by: 'ann', reason: 'incident' };
    expect(world.overrides.scale('d', 'tenant.concurrent', 2, terms)).toBeNull();
    // A request takes one slot, whatever its cost.
    expect(summarize(world.ask('tenant=a', { hitsAddend: 4 }))).toBe('OK | OK 3');
  });
});

test('releases the slot if the call fails because of another counter', () => {
  const { inner, store } = createFallbackStore();
  const world = createWorld(
    [
      { key: 'tenant', limit: concurrent(2), failureMode: 'local' },
      { key: 'user', limit: '9/hour', failureMode: 'error' },
    ],
    { store },
  );
  inner.failure = { code: 'timeout', text: 'late' };
  for (let turn = 0; turn < 3; turn += 1) {
    expect(summarize(world.ask('tenant=a;user=u'))).toBe('store: late');
  }
  expect(summarize(world.ask('tenant=a'))).toBe('OK | OK 1');
});

test.each([{ replicas: 2 }, { replicas: 1, mayHaveSiblings: true }])(
  'during an outage, releases may all go to another replica (%o)',
  (count) => {
    const { inner, store } = createFallbackStore(count);
    const world = createWorld(
      [
        { key: 'both', limit: '100/hour', additionalLimits: [concurrent(1)], failureMode: 'local' },
        { key: 'none', limit: concurrent(0), failureMode: 'local' },
      ],
      { store },
    );
    world.ask('both=a');
    inner.failure = { code: 'timeout', text: 'late' };
    const tokens = Array.from({ length: 120 }, () => getSlotToken(world.ask('both=a')));
    store.replay.stop();
    // Only the rate limit rejects.
    expect(tokens.filter(Boolean)).toHaveLength(100 / count.replicas);
    expect(summarize(world.ask('none=a'))).toBe('OVER | OVER 0');
  },
);

test('during an outage, a replica that is alone grants the free and released slots', () => {
  const { inner, store } = createFallbackStore();
  const world = createWorld([{ key: 'tenant', limit: concurrent(2), failureMode: 'local' }], {
    store,
  });
  const storeToken = getSlotToken(world.ask('tenant=a'));
  inner.failure = { code: 'timeout', text: 'late' };
  const localToken = getSlotToken(world.ask('tenant=a'));
  expect(summarize(world.ask('tenant=a'))).toBe('OVER | OVER 0');
  release(world, 'tenant=a', storeToken);
  expect(summarize(world.ask('tenant=a'))).toBe('OK | OK 0');
  expect(summarize(world.ask('tenant=a'))).toBe('OVER | OVER 0');
  release(world, 'tenant=a', localToken);
  const again = getSlotToken(world.ask('tenant=a'));
  expect(again).toBeDefined();
  inner.failure = null;
  release(world, 'tenant=a', again);
  expect(summarize(world.ask('tenant=a'))).toBe('OK | OK 0');
});
