/** How overrides affect requests. */
import { describe, expect, it } from 'vitest';
import type { RuleSet } from '../../../src/core/rules/rule-set.ts';
import type { RateLimitResponse } from '../../../src/core/verdict/response.ts';
import type { ForcedMode, Override } from '../../../src/customers/overrides/override-set.ts';
import { OverLimitCache } from '../../../src/limiter/cache/over-limit-cache.ts';
import type { CounterStore } from '../../../src/limiter/counter-store.ts';
import type { LimiterOptions } from '../../../src/limiter/limiter.ts';
import { createWorld, summarize, type World } from '../../limiter/world.ts';
import { compileDomain, type TestDescriptor, testDescriptor } from '../../support/rules.ts';

const rules: TestDescriptor[] = [
  { key: 'one', limit: '1/hour' },
  { key: 'ten', limit: { requestsPerUnit: 10, name: 'named' } },
  { key: 'also', limit: { requestsPerUnit: 20, name: 'named' } },
  { key: 'huge', limit: '1000000000000000/hour' },
  { key: 'shadow', limit: '1/hour', shadowMode: true },
  { key: 'quota', limit: '1/hour', quotaMode: true },
  { key: 'free', limit: 'unlimited' },
];
const RESPONSE = { limit: 'L', remaining: 'R', reset: 'T' };
const HEADERS = {
  headers: { response: RESPONSE, request: null, perUnit: false },
  addsMetadata: true,
};
const createTestWorld = (options: Partial<LimiterOptions> = {}): World =>
  createWorld(rules, options);
const terms = (world: World) => ({ untilMs: world.clock + 1000, by: 'ann', reason: 'incident' });

function createForcedWorld(mode: ForcedMode, options: Partial<LimiterOptions> = {}): World {
  const world = createTestWorld(options);
  expect(world.overrides.force('d', mode, terms(world))).toBeNull();
  return world;
}

function withScale(rule: string, factor: number, world = createTestWorld()): World {
  expect(world.overrides.scale('d', rule, factor, terms(world))).toBeNull();
  return world;
}

const refund = [testDescriptor('ten=a', { hitsAddend: 3, isNegativeHits: true })];

describe('a domain that is forced open', () => {
  it('returns OK without the store, and leaves descriptors without limits unchanged', () => {
    const world = createForcedWorld('open');
    for (let sent = 0; sent < 3; sent += 1) {
      const expected = 'OK | OK 1 | OK 10 | OK 4294967295 | OK -';
      expect(summarize(world.ask('one=a;ten=a;free=1;nothing=1'))).toBe(expected);
    }
    expect(world.charged()).toBe(0);
    expect(world.overrides.active.forcedCharges).toEqual({ open: 6, closed: 0 });
    expect(world.stats.get('one')).toMatchObject({ totalHits: 3, withinLimit: 3, overLimit: 0 });
  });

  it('counts nothing toward the limits after it expires', () => {
    const world = createForcedWorld('open');
    world.ask('one=a');
    world.ask('', { descriptors: refund });
    world.clock += 1000;
    expect(summarize(world.ask('one=a'))).toBe('OK | OK 0');
    expect(world.stats.get('ten')).toMatchObject({ totalHits: 0, totalNegativeHits: 3 });
  });

  it('takes precedence over the over-limit cache', () => {
    const world = createTestWorld({ overLimitCache: new OverLimitCache(10_000) });
    world.ask('one=a', { hitsAddend: 5 });
    world.overrides.force('d', 'open', terms(world));
    expect(summarize(world.ask('one=a'))).toBe('OK | OK 1');
    world.clock += 1000;
    expect(summarize(world.ask('one=a'))).toBe('OVER | OVER 0');
  });
});

describe('a domain that is forced closed', () => {
  it.each([
    ['one=a', 'OVER | OVER 0'],
    ['huge=a', 'OVER | OVER 0'],
    ['one=a;free=1;nothing=1', 'OVER | OVER 0 | OK 4294967295 | OK -'],
    ['quota=a', 'OVER | OVER 0'],
    ['shadow=a', 'OK | OK 0'],
    ['free=1', 'OK | OK 4294967295'],
  ])('responds to %s with %s, and charges nothing', (text, expected) => {
    const world = createForcedWorld('closed');
    expect(summarize(world.ask(text))).toBe(expected);
    expect(world.charged()).toBe(0);
  });

  it('rejects reads and allows refunds, without calling the store', () => {
    const world = createForcedWorld('closed');
    const peek = [testDescriptor('ten=a', { hitsAddend: 0 })];
    expect(summarize(world.ask('', { descriptors: peek }))).toBe('OVER | OVER 0');
    expect(summarize(world.ask('', { descriptors: refund }))).toBe('OK | OK 10');
    expect(world.overrides.active.forcedCharges).toEqual({ open: 0, closed: 2 });
    expect(world.charged()).toBe(0);
  });

  it('counts all hits as over the limit', () => {
    const world = createForcedWorld('closed');
    world.ask('ten=a', { hitsAddend: 4 });
    expect(world.stats.get('ten')).toMatchObject({ totalHits: 4, overLimit: 4, withinLimit: 0 });
  });

  it.each(['one', 'shadow'])('counts all-or-nothing requests in the same way: %s', (key) => {
    const allOrNothing = rules.map((rule) => ({ ...rule, isAllOrNothing: true }) as const);
    const world = createWorld(allOrNothing);
    world.overrides.force('d', 'closed', terms(world));
    world.ask(`${key}=a`, { hitsAddend: 2 });
    const shadowMode = key === 'shadow' ? 2 : 0;
    expect(world.stats.get(key)).toMatchObject({ totalHits: 2, overLimit: 2, shadowMode });
  });
});

describe('a forced mode', () => {
  it.each(['open', 'closed'] as const)('%s is reported in the headers and metadata', (mode) => {
    const answer = createForcedWorld(mode, HEADERS).ask('ten=a') as RateLimitResponse;
    const header = { key: 'x-ratelimit-degraded', value: 'override' };
    expect(answer.responseHeaders?.at(-1)).toEqual(header);
    expect(answer.dynamicMetadata).toMatchObject({ degraded: 'override' });
    // A closed domain resets when the override expires.
    expect(answer.statuses[0]?.resetSeconds).toBe(mode === 'open' ? 3600 : 1);
  });

  it('applies only to its own domain', () => {
    const world = createForcedWorld('closed');
    expect(summarize(world.ask('one=a', { domain: 'elsewhere' }))).toBe('OK | OK -');
  });

  it('still fails a request-supplied limit with an unknown unit', () => {
    const limit = { requestsPerUnit: 1, unit: 9 };
    const answer = createForcedWorld('open').ask('', {
      descriptors: [testDescriptor('one=1', { limit })],
    });
    expect(summarize(answer)).toMatch(/^invalid: /);
  });
});

describe('a domain that is forced local', () => {
  it('marks its groups as local, and uses their readings', () => {
    const seen: unknown[] = [];
    const store: Pick<CounterStore, 'charge'> = {
      charge: (groups, listener) => {
        for (const { isForcedLocal, charges } of groups) {
          seen.push(isForcedLocal);
          for (const item of charges) Object.assign(item, { degraded: 'override', after: 1 });
        }
        listener.onComplete(groups);
      },
    };
    const world = createForcedWorld('local', { store, ...HEADERS });
    const answer = world.ask('free=1;ten=a') as RateLimitResponse;
    expect(summarize(answer)).toBe('OK | OK 4294967295 | OK 9');
    expect(answer.responseHeaders?.at(-1)?.value).toBe('override');
    world.clock += 1000;
    world.ask('ten=a');
    expect(seen).toEqual([true, false]);
  });

  it('has no effect with the memory store', () => {
    const world = createForcedWorld('local', HEADERS);
    const answer = world.ask('one=a') as RateLimitResponse;
    expect(answer.responseHeaders?.map(({ value }) => value)).toEqual(['1', '0', '3600']);
    expect(summarize(world.ask('one=a'))).toBe('OVER | OVER 0');
  });
});

describe('a descriptor override', () => {
  const userEntries = (user: string) => [{ key: 'ten', value: user }];
  const set = (world: World, what: Omit<Extract<Override['what'], { kind: 'limit' }>, 'kind'>) =>
    world.overrides.set('d', { kind: 'limit', ...what }, terms(world));

  it('applies only to that descriptor, keeps its counter, and takes precedence over a rule override', () => {
    const world = withScale('ten', 0);
    expect(set(world, { rule: '', descriptor: userEntries('ann'), requests: 3 })).toBeNull();
    expect(summarize(world.ask('ten=ann', { hitsAddend: 2 }))).toBe('OK | OK 1');
    expect(summarize(world.ask('ten=bob'))).toBe('OVER | OVER 0');
    expect(set(world, { rule: '', descriptor: userEntries('ann'), requests: 1 })).toBeNull();
    expect(summarize(world.ask('ten=ann'))).toBe('OVER | OVER 0');
    world.clock += 1000;
    expect(summarize(world.ask('ten=ann'))).toBe('OK | OK 6');
  });
});

describe('a scaled limit', () => {
  it.each([
    ['ten', 0.25, 2],
    ['ten', 0.99, 9],
    ['ten', 1, 10],
    ['ten', 1000, 10_000],
    ['named', 0.5, 5],
    ['huge', 2, 1_000_000_000_000_000],
  ])('of %s times %d is %i', (rule, factor, limit) => {
    const world = withScale(rule, factor, createTestWorld(HEADERS));
    const answer = world.ask(rule === 'huge' ? 'huge=a' : 'ten=a') as RateLimitResponse;
    expect(answer.responseHeaders?.map(({ value }) => Number(value)).slice(0, 2)).toEqual([
      limit,
      limit - 1,
    ]);
    expect(answer.statuses[0]?.rule?.requestsPerUnit).toBe(limit);
  });

  it('of 0 rejects every charge', () => {
    const world = withScale('ten', 0);
    expect(summarize(world.ask('ten=a'))).toBe('OVER | OVER 0');
  });

  it('keeps the counter, and ends with the override', () => {
    const world = createTestWorld();
    world.ask('ten=a', { hitsAddend: 8 });
    withScale('ten', 0.5, world);
    expect(summarize(world.ask('ten=a'))).toBe('OVER | OVER 0');
    withScale('ten', 2, world);
    expect(summarize(world.ask('ten=a'))).toBe('OK | OK 10');
    world.clock += 1000;
    expect(summarize(world.ask('ten=a'))).toBe('OVER | OVER 0');
  });

  it('uses the scaled number for the near-limit and over-limit statistics', () => {
    const world = withScale('ten', 2);
    world.ask('ten=a', { hitsAddend: 22 });
    expect(world.stats.get('ten')).toMatchObject({ nearLimit: 4, overLimit: 2 });
  });

  it('is passed to the store', () => {
    const limits: number[] = [];
    const store: Pick<CounterStore, 'charge'> = {
      charge: (groups, listener) => {
        for (const { charges } of groups)
          limits.push(...charges.map(({ limit }) => limit.capacity));
        listener.onComplete(groups);
      },
    };
    withScale('ten', 0.5, createTestWorld({ store })).ask('ten=a;also=a;one=a');
    expect(limits).toEqual([5, 20, 1]);
  });

  it('applies by name to all rules with that name, unless one has an override by path', () => {
    const world = withScale('ten', 3, withScale('named', 2));
    expect(summarize(world.ask('ten=a;also=a'))).toBe('OK | OK 29 | OK 39');
  });

  it('multiplies a request-supplied limit, and leaves unlimited rules alone', () => {
    const world = withScale('one', 5);
    const limit = { requestsPerUnit: 1, unit: 3 };
    const descriptors = [testDescriptor('one=', { limit }), testDescriptor('free=1')];
    expect(summarize(world.ask('', { descriptors }))).toBe('OK | OK 4 | OK 4294967295');
  });

  it('combines with a forced mode, and survives a reload', () => {
    const set: { current: RuleSet } = {
      current: {
        version: 1,
        domains: new Map([['d', compileDomain('d', rules)]]),
        brokenDomains: new Set(),
      },
    };
    const world = withScale('ten', 3, createTestWorld({ rules: set }));
    expect(summarize(world.ask('ten=a'))).toBe('OK | OK 29');
    const reloaded = compileDomain('d', [{ key: 'ten', limit: '5/hour' }]);
    set.current = { ...set.current, version: 2, domains: new Map([['d', reloaded]]) };
    expect(summarize(world.ask('ten=a'))).toBe('OK | OK 13');
    world.overrides.force('d', 'open', terms(world));
    expect(summarize(world.ask('ten=a'))).toBe('OK | OK 15');
  });
});
