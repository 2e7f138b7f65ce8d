/** During overload, known rejections need no store call, and may be replayed to identical requests. */
import { describe, expect, it } from 'vitest';
import type { LimitConfig } from '../../src/core/rules/limits-file.ts';
import type { RateLimitResponse } from '../../src/core/verdict/response.ts';
import { degrade } from '../../src/counters/guarded/degrade.ts';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import { OverLimitCache } from '../../src/limiter/cache/over-limit-cache.ts';
import type { LimiterOptions } from '../../src/limiter/limiter.ts';
import { parseTestDescriptors } from '../support/limits-text.ts';
import { testDescriptor, testLimit } from '../support/rules.ts';
import { createWorld, summarize, type World } from './world.ts';

const createLabeledLimit = (label: string): LimitConfig => ({ ...testLimit(label), label });
const RULES = [
  { key: 'one', limit: '1/hour' },
  { key: 'many', limit: '1000/hour' },
  { key: 'vital', limit: '1/hour', isCritical: true },
  { key: 'bucket', limit: { requestsPerUnit: 1, algorithm: 'token_bucket' } },
  { key: 'sliding', limit: { requestsPerUnit: 1, algorithm: 'sliding_window' } },
  {
    key: 'several',
    limit: createLabeledLimit('1/hour'),
    additionalLimits: [createLabeledLimit('5/day')],
  },
] as const;

function createOverloadedWorld(): { world: World; pressure: { isActive: boolean } } {
  const pressure = { isActive: true };
  return {
    world: createWorld(RULES, { pressure, overloadCache: new OverLimitCache(1e6) }),
    pressure,
  };
}

type Repeatable = Exclude<RateLimitResponse['repeatPolicy'], 'priority' | undefined>;
const getRepeatPlan = (answer: unknown): RateLimitResponse['repeatPolicy'] =>
  (answer as RateLimitResponse).repeatPolicy;

it.each([
  ['reads the payment marker for a billed cost', 'keep_periods: 1', 5, false, true],
  ['makes no store call for a billed cost during overload', 'keep_periods: 1', 5, true, false],
  ['makes no store call for the default cost', 'keep_periods: 1', 1, false, false],
  ['makes no store call for a cost that is not billed', '', 5, false, false],
])('a cached rejection %s', (_, keys, hitsAddend, isActive, callsStore) => {
  const rule = `{ key: one, rate_limit: { unit: hour, requests_per_unit: 1, ${keys} } }`;
  const world = createWorld(parseTestDescriptors(`domain: d\ndescriptors: [${rule}]`), {
    pressure: { isActive },
    overLimitCache: new OverLimitCache(1e6),
    sharedKeyPrefix: '',
  });
  for (let i = 0; i < 2; i++) world.ask('one=a');
  const before = world.charged();
  expect(summarize(world.ask('one=a', { hitsAddend }))).toMatch(/^OVER/);
  expect(world.charged() > before).toBe(callsStore);
});

describe('an exceeded counter', () => {
  it('is read once per second during overload, and on every request otherwise', () => {
    const { world, pressure } = createOverloadedWorld();
    for (let i = 0; i < 3; i++) world.ask('one=a');
    expect(world.charged()).toBe(2);
    expect(summarize(world.ask('one=a'))).toMatch(/^OVER/);
    expect(world.charged()).toBe(2);
    world.clock += 1000;
    expect(summarize(world.ask('one=a'))).toMatch(/^OVER/);
    expect(world.charged()).toBe(3);
    pressure.isActive = false;
    world.ask('one=a');
    expect(world.charged()).toBe(4);
  });
});

describe('identical requests', () => {
  it('get a replayed rejection if the limit is exhausted, and are counted', () => {
    const { world } = createOverloadedWorld();
    expect(getRepeatPlan(world.ask('one=a'))).toBeUndefined();
    expect(getRepeatPlan(world.ask('one=a'))).toMatchObject({ onReused: expect.any(Function) });
    const stats = world.stats.get('one');
    const before = { totalHits: stats?.totalHits ?? 0, overLimit: stats?.overLimit ?? 0 };
    const alike = getRepeatPlan(world.ask('one=a')) as { onReused(times: number): void };
    alike.onReused(1000);
    expect(stats?.totalHits).toBe(before.totalHits + 1001);
    expect(stats?.overLimit).toBe(before.overLimit + 1001);
  });

  it.each([null, new OverLimitCache(1e6)])(
    'are not refunded to the store, which never counted them',
    (overLimitCache) => {
      const overloadCache = new OverLimitCache(1e6);
      const world = createWorld(RULES, {
        pressure: { isActive: true },
        overloadCache,
        overLimitCache,
      });
      for (let i = 0; i < 2; i++) world.ask('one=a');
      (getRepeatPlan(world.ask('one=a')) as Repeatable).onReused(10);
      const refund = testDescriptor('one=a', { hitsAddend: 11, isNegativeHits: true });
      world.ask('', { descriptors: [refund] });
      expect(summarize(world.ask('one=a'))).toMatch(/^OVER/);
    },
  );

  it.each(['bucket', 'sliding'])('get a replayed rejection until a %s has quota again', (key) => {
    const { world } = createOverloadedWorld();
    expect(getRepeatPlan(world.ask(`${key}=a`))).toBeUndefined();
    const { ttlMs, onReused } = getRepeatPlan(world.ask(`${key}=a`)) as Repeatable;
    onReused(1000);
    expect(world.stats.get(key)).toMatchObject({ totalHits: 1002, overLimit: 1001 });
    world.clock += ttlMs;
    expect(summarize(world.ask(`${key}=a`))).toMatch(/^OK/);
  });

  it.each([
    ['local', 'one'],
    ['local', 'bucket'],
    ['closed', 'bucket'],
  ] as const)(
    'get a replayed rejection during a timeout only from the local fallback (%s, %s)',
    (failureMode, key) => {
      const store: LimiterOptions['store'] = {
        charge: (groups, listener) => {
          for (const group of groups) degrade(group, 'timeout', local);
          listener.onComplete(groups);
        },
      };
      const rules = RULES.map((rule) => ({ ...rule, failureMode }));
      const world = createWorld(rules, { pressure: { isActive: true }, store });
      const share = new MemoryCounterStore({ now: () => world.clock });
      const local = { store: share, replicas: 1, now: () => world.clock };
      for (let i = 0; i < 2; i++) world.ask(`${key}=a`);
      const alike = getRepeatPlan(world.ask(`${key}=a`));
      // Failing closed rejects every client, so the response says nothing about this one.
      expect(alike !== undefined).toBe(failureMode === 'local');
    },
  );

  it('get a replayed rejection if one of several limits is exhausted, and count as over at that limit', () => {
    const { world } = createOverloadedWorld();
    expect(getRepeatPlan(world.ask('several=a'))).toBeUndefined();
    (getRepeatPlan(world.ask('several=a')) as Repeatable).onReused(1000);
    expect(world.stats.get('several.1/hour')).toMatchObject({ totalHits: 1002, overLimit: 1001 });
    expect(world.stats.get('several.5/day')).toMatchObject({ totalHits: 1002, overLimit: 0 });
  });

  it('get a replayed rejection only until the window ends', () => {
    const { world } = createOverloadedWorld();
    for (let i = 0; i < 2; i++) world.ask('one=a');
    const first = getRepeatPlan(world.ask('one=a')) as { ttlMs: number };
    world.clock += 50;
    const later = getRepeatPlan(world.ask('one=a')) as { ttlMs: number };
    expect(first.ttlMs).toBeGreaterThan(0);
    expect(later.ttlMs).toBe(first.ttlMs - 50);
  });

  it.each([
    ['one of several limits has quota', 'one=a;many=a'],
    ['a descriptor has no limit', 'one=a;none=a'],
  ])('are decided normally if %s', (_name, text) => {
    const { world } = createOverloadedWorld();
    for (let i = 0; i < 3; i++) expect(getRepeatPlan(world.ask(text))).toBeUndefined();
  });

  it('are decided normally if the request has an ID, or without overload', () => {
    const { world, pressure } = createOverloadedWorld();
    for (let i = 0; i < 3; i++) world.ask('one=a');
    expect(getRepeatPlan(world.ask('one=a', { requestId: 'x' }))).toBeUndefined();
    pressure.isActive = false;
    expect(getRepeatPlan(world.ask('one=a'))).toBeUndefined();
  });

  it('get priority if a rule is critical', () => {
    const { world } = createOverloadedWorld();
    expect(getRepeatPlan(world.ask('vital=a'))).toBe('priority');
  });

  it('get a replayed rejection if a critical rule is exceeded, so that they cannot starve others', () => {
    const { world } = createOverloadedWorld();
    world.ask('vital=a');
    expect(getRepeatPlan(world.ask('vital=a'))).toMatchObject({ onReused: expect.any(Function) });
  });
});
