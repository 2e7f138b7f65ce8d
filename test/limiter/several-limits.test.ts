/** `rate_limits`: decisions, responses and statistics with several limits on one descriptor. */
import { describe, expect, test } from 'vitest';
import type { RateLimitResponse } from '../../src/core/verdict/response.ts';
import { parseTestDescriptors } from '../support/limits-text.ts';
import { runScenario, testScenarios } from './scenario.ts';
import { createWorld, sendRequest, summarize, type World } from './world.ts';

const FILE = `domain: d
descriptors:
  - key: user
    rate_limits:
      - { name: burst, unit: second, requests_per_unit: 2 }
      - { name: steady, unit: minute, requests_per_unit: 5 }
      - { name: next-year, unit: minute, requests_per_unit: 1, shadow_mode: true }
  - { key: plain, rate_limit: { unit: hour, requests_per_unit: 9 } }
`;

const createTestWorld = (): World => createWorld(parseTestDescriptors(FILE));

describe('several limits on a descriptor', () => {
  test('must all allow a request, each in its own window', () => {
    const world = createTestWorld();
    const results: string[] = [];
    for (let second = 0; second < 4; second += 1) {
      for (let sent = 0; sent < 3; sent += 1)
        results.push(summarize(world.ask('user=a')).split(' ')[0] ?? '');
      world.clock += 1000;
    }
    expect(results.join(' ')).toBe('OK OK OVER OK OK OVER OK OVER OVER OVER OVER OVER');
  });

  test('can each be scaled by an override', () => {
    const world = createTestWorld();
    const terms = { untilMs: world.clock + 60_000, by: 'ann', reason: 'a campaign' };
    expect(world.overrides.scale('d', 'steady', 0.2, terms)).toBeNull();
    expect(summarize(world.ask('user=a'))).toBe('OK | OK 0');
    expect(summarize(world.ask('user=a'))).toBe('OVER | OVER 0');
  });

  test('can each be changed for one descriptor, by name', () => {
    const world = createTestWorld();
    const terms = { untilMs: world.clock + 60_000, by: 'ann', reason: 'a campaign' };
    const set = (rule: string): string | null => {
      const descriptor = [{ key: 'user', value: 'a' }];
      return world.overrides.set('d', { kind: 'limit', rule, descriptor, requests: 1 }, terms);
    };
    const names = 'burst, steady, next-year';
    expect(set('')).toBe(`descriptor: 'user=a' has several limits; specify one of: ${names}`);
    expect(set('steady')).toBeNull();
    expect([world.ask('user=a'), world.ask('user=a'), world.ask('user=b')].map(summarize)).toEqual([
      'OK | OK 0',
      'OVER | OVER 0',
      'OK | OK 1',
    ]);
  });

  test('report the smallest remaining fraction, not the smallest number', () => {
    const world = createTestWorld();
    const names = [0, 0, 0, 1000, 0, 1000, 0].map((waitMs) => {
      world.clock += waitMs;
      return (world.ask('user=a') as RateLimitResponse).statuses[0]?.rule?.name;
    });
    expect(names.join(' ')).toBe('burst burst burst steady burst steady steady');
  });

  test.each(['burst', 'steady'])('never report %s if another limit replaces it', (name) => {
    const other = `  - { key: other, rate_limit: { unlimited: true, replaces: [{ name: ${name} }] } }`;
    const { statuses } = createWorld(parseTestDescriptors(FILE + other)).ask(
      'user=a;other=a',
    ) as RateLimitResponse;
    expect(statuses[0]?.rule?.name).toBe(name === 'burst' ? 'steady' : 'burst');
  });

  test('report that a shadow limit would have rejected the request', () => {
    const world = createTestWorld();
    const isOver = (): boolean | undefined =>
      (world.ask('user=a') as RateLimitResponse).statuses[0]?.isShadowOver;
    expect([isOver(), isOver()]).toEqual([false, true]);
    expect(world.stats.get('user.next-year')).toMatchObject({ totalHits: 2, shadowMode: 1 });
    expect(world.stats.get('user.burst')).toMatchObject({ totalHits: 2, overLimit: 0 });
  });

  test('appear in the per-unit headers once per unit, except shadow limits', () => {
    const world = createWorld(
      parseTestDescriptors(`${FILE}  - key: model
    rate_limit: { unit: minute, requests_per_unit: 3, algorithm: sliding_window }
  - { key: trial, shadow_mode: true, rate_limit: { unit: day, requests_per_unit: 3 } }
`),
      { headers: { response: null, request: null, perUnit: true } },
    );
    const listHeaders = (request: string) =>
      (world.ask(request) as RateLimitResponse).responseHeaders?.map(
        ({ key, value }) => `${key}: ${value}`,
      );
    expect(listHeaders('user=a')?.toSorted()).toEqual([
      'RateLimit-Limit-Minutes: 5',
      'RateLimit-Limit-Seconds: 2',
      'RateLimit-Remaining-Minutes: 4',
      'RateLimit-Remaining-Seconds: 1',
    ]);
    expect(listHeaders('user=b;model=x;trial=1')).toContain('RateLimit-Limit-Minutes: 3');
    expect(listHeaders('user=c;model=x;trial=1')).toHaveLength(4);
  });

  test('are replaced by a request-supplied limit', () => {
    expect(summarize(sendRequest(createTestWorld(), 'user=a~7/second'))).toBe('OK | OK 6');
  });
});

const hourly = (requests: number, keys = '') =>
  `unit: hour, requests_per_unit: ${requests}, ${keys}`;
const daily = (requests: number, keys = '') => `unit: day, requests_per_unit: ${requests}, ${keys}`;

test.each([
  ['rejects the request', hourly(1, 'hidden: true'), daily(2), ' rejected dropped'],
  ['is visible', hourly(9), daily(3, 'hidden: true'), ''],
  ['is enforced', hourly(9), daily(1, 'shadow_mode: true'), ''],
  ['has the smaller fraction left', hourly(3), daily(4), ''],
  ['is exhausted', hourly(2), daily(3), ''],
  ['resets last, if both are exhausted', daily(2), hourly(2), ''],
])('a descriptor reports the limit that %s, in either order', (_, reported, other, outcome) => {
  const limits = [`{ name: reported, ${reported} }`, `{ name: other, ${other} }`];
  for (const list of [limits, limits.toReversed()]) {
    const file = `descriptors: [{ key: user, rate_limits: [${list.join()}] }]`;
    const { statuses } = runScenario(file, `other=a;user=a@2${outcome}`).response;
    expect(statuses.map(({ rule }) => rule?.name)).toEqual([undefined, 'reported']);
  }
});

const UPFRONT_COSTS = `costs: upfront
descriptors:
  - key: user
    rate_limits:
      - { name: hourly, unit: hour, requests_per_unit: 100 }
      - { name: daily, unit: day, requests_per_unit: 10 }
`;

testScenarios(UPFRONT_COSTS, {
  'a request-level cost charges every limit of a descriptor': 'user=a addend=10, user=a rejected',
});
