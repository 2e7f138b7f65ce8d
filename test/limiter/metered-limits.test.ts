import { describe, expect, test } from 'vitest';
import type { RateLimitResponse } from '../../src/core/verdict/response.ts';
import { OverLimitCache } from '../../src/limiter/cache/over-limit-cache.ts';
import type { TestDescriptor } from '../support/rules.ts';
import { createFallbackStore } from './outage.ts';
import { createWorld, summarize } from './world.ts';

const bucket = { requestsPerUnit: 60, unit: 2, algorithm: 'token_bucket', burst: 3 } as const;
const rules: TestDescriptor[] = [
  { key: 'user', limit: bucket },
  { key: 'trial', limit: bucket, shadowMode: true },
];

describe('a token bucket', () => {
  test('reports the remaining quota and the retry delay', () => {
    const world = createWorld(rules);
    expect(summarize(world.ask('user=a'))).toBe('OK | OK 2');
    world.ask('user=a', { hitsAddend: 2 });
    const rejected = world.ask('user=a') as RateLimitResponse;
    expect(summarize(rejected)).toBe('OVER | OVER 0');
    expect(rejected.statuses[0]?.resetSeconds).toBe(1);
    world.clock += 1000;
    expect(summarize(world.ask('user=a'))).toBe('OK | OK 0');
  });

  test('counts all hits of a rejected request as over the limit', () => {
    const world = createWorld(rules);
    world.ask('user=a', { hitsAddend: 2 });
    world.ask('user=a', { hitsAddend: 2 });
    expect(world.stats.get('user')).toMatchObject({ totalHits: 4, withinLimit: 2, overLimit: 2 });
  });

  test('rejects nothing in shadow mode', () => {
    const world = createWorld(rules);
    world.ask('trial=a', { hitsAddend: 3 });
    expect(summarize(world.ask('trial=a'))).toBe('OK | OK 0');
    expect(world.stats.get('trial')).toMatchObject({ shadowMode: 1 });
  });

  test('bypasses the over-limit cache, because quota can return at any moment', () => {
    const world = createWorld(rules, { overLimitCache: new OverLimitCache(10_000) });
    world.ask('user=a', { hitsAddend: 3 });
    world.ask('user=a');
    world.clock += 1000;
    expect(summarize(world.ask('user=a'))).toBe('OK | OK 0');
  });

  test('is scaled together with its burst', () => {
    const world = createWorld(rules);
    const terms = { untilMs: world.clock + 60_000, by: 'ann', reason: 'incident' };
    expect(world.overrides.scale('d', 'user', 2, terms)).toBeNull();
    expect(summarize(world.ask('user=a', { hitsAddend: 6 }))).toBe('OK | OK 0');
    world.clock += 1000;
    expect(summarize(world.ask('user=a', { hitsAddend: 2 }))).toBe('OK | OK 0');
  });

  test('is divided among replicas during an outage', () => {
    const clock = { now: 7_200_000 };
    const { inner, store } = createFallbackStore({ replicas: 3 }, () => clock.now);
    inner.failure = { code: 'unavailable', text: 'gone' };
    const world = createWorld([{ key: 'user', limit: bucket, failureMode: 'local' }], { store });
    expect([world.ask('user=a'), world.ask('user=a')].map(summarize)).toEqual([
      'OK | OK 0',
      'OVER | OVER 0',
    ]);
    clock.now += 3000;
    expect(summarize(world.ask('user=a'))).toBe('OK | OK 0');
    expect(store.replay.entries).toBe(1);
  });
});
