/** Domains with `charge: all_or_nothing`: charges, responses, statistics and the over-limit cache. */
import { describe, expect, it } from 'vitest';
import { Unit } from '../../src/core/rules/unit.ts';
import type { RateLimitResponse } from '../../src/core/verdict/response.ts';
import { OverLimitCache } from '../../src/limiter/cache/over-limit-cache.ts';
import type { ChargeGroup } from '../../src/limiter/counter-store.ts';
import type { LimiterOptions } from '../../src/limiter/limiter.ts';
import { charge } from '../contract/charges.ts';
import { type TestDescriptor, testDescriptor } from '../support/rules.ts';
import { createFallbackStore } from './outage.ts';
import { createWorld, sendRequest, summarize, type World } from './world.ts';

const ALL_OR_NOTHING = { isAllOrNothing: true } as const;
const rules: TestDescriptor[] = [
  { key: 'one', limit: '1/hour', ...ALL_OR_NOTHING },
  { key: 'ten', limit: '10/hour', ...ALL_OR_NOTHING },
  { key: 'none', limit: '0/hour', ...ALL_OR_NOTHING },
  { key: 'shadow', limit: '1/hour', shadowMode: true, ...ALL_OR_NOTHING },
  { key: 'quota', limit: '1/hour', quotaMode: true, ...ALL_OR_NOTHING },
  { key: 'free', limit: 'unlimited', ...ALL_OR_NOTHING },
];
const createTestWorld = (options: Partial<LimiterOptions> = {}): World =>
  createWorld(rules, options);
const createCachedWorld = (): World =>
  createTestWorld({ overLimitCache: new OverLimitCache(10_000) });

/** Creates a refund like the one with which a store rolls back a reservation. */
function createRollback(scope: string, suffix: string, hits: number): Omit<ChargeGroup, 'failure'> {
  const name = { key: scope + suffix, scope, suffix };
  const refund = charge({ ...name, unit: Unit.HOUR, hits, isRefund: true });
  return { charges: [refund], policy: 0, deadlineMs: 0, requestId: '' };
}

/** Reads the remaining quota without charging. */
function readRemaining(world: World, text: string): number | undefined {
  return sendRequest(world, `${text}@0`).statuses[0]?.remaining;
}

describe('a request with several descriptors', () => {
  it('charges all limits if all allow it', () => {
    const world = createTestWorld();
    expect(summarize(world.ask('one=a;ten=a;free=1;nothing=1'))).toBe(
      'OK | OK 0 | OK 9 | OK 4294967295 | OK -',
    );
  });

  it.each<[string, string, string]>([
    ['one=a;ten=a', 'one is over', 'OVER | OVER 0 | OK 10'],
    ['ten=a;one=a', 'a later one is over', 'OVER | OK 10 | OVER 0'],
    ['none=a;ten=a', 'one has a limit of 0', 'OVER | OVER 0 | OK 10'],
    ['one=b;one=b;ten=a', 'two exceed one counter together', 'OVER | OK 1 | OVER 0 | OK 10'],
  ])('charges none of %s when %s', (text, _when, expected) => {
    const world = createTestWorld();
    world.ask('one=a');
    expect(summarize(world.ask(text))).toBe(expected);
    expect(readRemaining(world, 'ten=a')).toBe(10);
    expect(readRemaining(world, 'one=b')).toBe(1);
  });

  it('treats request-supplied limits as all-or-nothing too', () => {
    const world = createTestWorld();
    expect(summarize(sendRequest(world, 'any=1~1/hour;ten=a'))).toBe('OK | OK 0 | OK 9');
    expect(summarize(sendRequest(world, 'any=1~1/hour;ten=a'))).toBe('OVER | OVER 0 | OK 9');
  });

  it('applies its refunds even if it is rejected', () => {
    const world = createTestWorld();
    world.ask('one=a;ten=a');
    const refund = testDescriptor('ten=a', { isNegativeHits: true });
    const descriptors = [testDescriptor('one=a'), refund];
    expect(summarize(world.ask('', { descriptors }))).toBe('OVER | OVER 0 | OK 10');
  });

  it('ignores STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT', () => {
    const world = createTestWorld({ stopsIncrementWhenOver: true });
    world.ask('one=a');
    world.ask('one=a;ten=a');
    const descriptors = [testDescriptor('one=a', { isNegativeHits: true })];
    expect(summarize(world.ask('', { descriptors }))).toBe('OK | OK 1');
  });
});

describe('while the store is unavailable', () => {
  it('charges the local fallback all-or-nothing', () => {
    const { inner, store } = createFallbackStore();
    inner.failure = { code: 'unavailable', text: 'gone' };
    const world = createWorld(
      rules.map((rule) => ({ ...rule, failureMode: 'local' })),
      { store },
    );
    expect(summarize(world.ask('one=a;ten=a'))).toBe('OK | OK 0 | OK 9');
    expect(summarize(world.ask('one=a;ten=a'))).toBe('OVER | OVER 0 | OK 9');
    expect(summarize(world.ask('ten=a'))).toBe('OK | OK 8');
  });
});

describe('non-binding rules', () => {
  it.each<[string, Partial<LimiterOptions>, string]>([
    ['shadow', {}, 'OK | OK 0 | OK 8'],
    ['one', { isGlobalShadowMode: true }, 'OK | OVER 0 | OK 8'],
    ['one', { isGlobalQuotaMode: true }, 'OK | OVER 0 | OK 8'],
  ])('%s with %j does not block other charges', (key, options, expected) => {
    const world = createTestWorld(options);
    world.ask(`${key}=a;ten=a`);
    expect(summarize(world.ask(`${key}=a;ten=a`))).toBe(expected);
    expect(world.stats.get(key)).toMatchObject({ totalHits: 2, withinLimit: 1, overLimit: 1 });
  });

  it('are not charged if another rule rejects the request', () => {
    const world = createTestWorld();
    world.ask('one=a');
    expect(summarize(world.ask('one=a;shadow=a'))).toBe('OVER | OVER 0 | OK 1');
    expect(world.stats.get('shadow')).toMatchObject({
      totalHits: 1,
      withinLimit: 0,
      shadowMode: 0,
    });
  });
});

describe('the statistics of a rejected request', () => {
  it('count all hits in the total, and those of exceeded limits as over the limit', () => {
    const world = createTestWorld();
    world.ask('ten=a', { hitsAddend: 9 });
    world.ask('ten=a;one=a', { hitsAddend: 3 });
    const before = { withinLimit: 9, nearLimit: 1 };
    expect(world.stats.get('ten')).toMatchObject({ ...before, totalHits: 12, overLimit: 3 });
    expect(world.stats.get('one')).toMatchObject({ totalHits: 3, withinLimit: 0, overLimit: 3 });
    world.ask('none=a;ten=a');
    expect(world.stats.get('ten')).toMatchObject({ ...before, totalHits: 13, overLimit: 3 });
  });
});

describe('the over-limit cache', () => {
  it('rejects for a counter at its limit, and nothing else is charged', () => {
    const world = createCachedWorld();
    world.ask('one=a');
    world.ask('one=a');
    const before = world.charged();
    expect(summarize(world.ask('one=a;ten=a'))).toBe('OVER | OVER 0 | OK 10');
    expect(world.charged() - before).toBe(1);
    expect(world.stats.get('one')).toMatchObject({ overLimit: 2, overLimitWithLocalCache: 1 });
    expect(world.stats.get('ten')).toMatchObject({ totalHits: 1, withinLimit: 0 });
    expect(readRemaining(world, 'ten=a')).toBe(10);
  });

  it('expires after a second, because the count may include a reservation', () => {
    const world = createCachedWorld();
    world.ask('ten=a', { hitsAddend: 10 });
    world.ask('ten=a');
    world.clock += 999;
    const cachedResponse = world.ask('ten=a') as RateLimitResponse;
    expect([world.charged(), cachedResponse.statuses[0]?.resetSeconds]).toEqual([2, 3600]);
    const group = { ...createRollback('h1:d,3:ten=', 'a', 5), failure: null };
    world.store.charge([group], { onComplete: () => {} });
    expect(summarize(world.ask('ten=a'))).toBe('OVER | OVER 0');
    world.clock += 1;
    expect(summarize(world.ask('ten=a'))).toBe('OK | OK 4');
  });

  it('sends a zero-hit check at the limit to the store, which rejects it', () => {
    const world = createCachedWorld();
    world.ask('one=a');
    world.ask('one=a');
    const before = world.charged();
    expect(summarize(sendRequest(world, 'one=a@0'))).toBe('OVER | OVER 0');
    expect(world.charged()).toBe(before + 1);
  });

  it('does not treat the hits of a rejected request as counted', () => {
    const world = createCachedWorld();
    world.ask('ten=a', { hitsAddend: 9 });
    expect(summarize(world.ask('ten=a', { hitsAddend: 5 }))).toBe('OVER | OVER 0');
    expect(summarize(world.ask('ten=a'))).toBe('OK | OK 0');
    expect(summarize(world.ask('ten=a'))).toBe('OVER | OVER 0');
  });

  it('caches a limit of 0, and does not let a shadow rule block other charges', () => {
    const world = createCachedWorld();
    world.ask('none=a');
    const before = world.charged();
    world.ask('none=a');
    expect(world.charged()).toBe(before);
    for (let sent = 0; sent < 3; sent += 1) world.ask('shadow=a;ten=a');
    expect(readRemaining(world, 'ten=a')).toBe(7);
  });

  it('is bypassed by a request with an ID, which may be a retry of an allowed one', () => {
    const world = createCachedWorld();
    expect(summarize(world.ask('one=a', { requestId: 'r' }))).toBe('OK | OK 0');
    world.ask('one=a');
    expect(summarize(world.ask('one=a'))).toBe('OVER | OVER 0');
    expect(summarize(world.ask('one=a', { requestId: 'r' }))).toBe('OK | OK 0');
  });

  it('ignores the readings of a retry from the previous window', () => {
    const world = createCachedWorld();
    world.clock += 3_600_000 - 1000;
    world.ask('one=a');
    expect(summarize(world.ask('one=a', { requestId: 'r' }))).toBe('OVER | OVER 0');
    world.clock += 2000;
    expect(summarize(world.ask('one=a', { requestId: 'r' }))).toBe('OVER | OVER 0');
    expect(summarize(world.ask('one=a'))).toBe('OK | OK 0');
  });
});

describe('a degraded request', () => {
  it('is decided by failure modes, and a limit that did not reject it counts nothing', () => {
    const world = createTestWorld({
      store: {
        charge: (groups, listener) => {
          for (const { charges } of groups) {
            for (const item of charges) {
              const isOver = item.key.includes('one');
              Object.assign(item, {
                degraded: 'timeout',
                after: isOver ? item.limit.capacity + 1 : 0,
              });
            }
          }
          listener.onComplete(groups);
        },
      },
    });
    expect(summarize(world.ask('one=a;ten=a'))).toBe('OVER | OVER 0 | OK 10');
    expect(world.stats.get('one')).toMatchObject({ totalHits: 1, withinLimit: 0, overLimit: 1 });
    expect(world.stats.get('ten')).toMatchObject({ totalHits: 1, withinLimit: 0, overLimit: 0 });
    expect(summarize(world.ask('ten=a'))).toBe('OK | OK 10');
    expect(world.stats.get('ten')).toMatchObject({ totalHits: 2, withinLimit: 1 });
  });
});
