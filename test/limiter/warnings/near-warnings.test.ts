/** `warn_near` sends one event and one client-visible header per counter and window, whichever replica gets a call. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { RateLimitResponse } from '../../../src/core/verdict/response.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import type { CounterStore } from '../../../src/limiter/counter-store.ts';
import { NearWarnings } from '../../../src/limiter/warnings/near-warnings.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { startReplicaPair } from '../../support/replica-pair.ts';
import { until } from '../../support/waiting.ts';
import { runScenario, testScenarios } from '../scenario.ts';
import { createWorld, sendRequest, type World } from '../world.ts';

const FILE = `descriptors:
  - key: customer
    rate_limit: { name: daily, unit: day, requests_per_unit: 10, warn_near: true }
  - key: tokens
    rate_limit: { name: tokens, unit: day, requests_per_unit: 10000, warn_near: true }
  - key: bucket
    rate_limit: { name: bucket, unit: minute, requests_per_unit: 60, algorithm: token_bucket, burst: 10, warn_near: true }
  - key: sliding
    rate_limit: { unit: day, requests_per_unit: 10000, algorithm: sliding_window, warn_near: true }
  - key: all
    charge: all
    rate_limit: { unit: day, requests_per_unit: 100, algorithm: sliding_window, warn_near: true }
  - key: plan
    rate_limit: { unit: day, requests_per_unit: 100, plans: { small: 30 }, warn_near: true }
  - key: one
    rate_limit: { unit: day, requests_per_unit: 1, warn_near: true }
  - key: hidden
    rate_limit: { unit: day, requests_per_unit: 10, warn_near: true, hidden: true }
  - key: ip
    rate_limit: { unit: day, requests_per_unit: 0 }
  - { key: zero, rate_limit: { unit: day, requests_per_unit: 0, warn_near: true } }
`;
const LIMITS = `domain: near\n${FILE}`;

/** Two limiters that share a store and a clock, and take turns in the given order. */
function createReplicas(order: readonly number[]) {
  const state = { now: 7_200_000, events: 0, headers: 0 };
  const store = new MemoryCounterStore({ now: () => state.now });
  const options = { keyPrefix: '', wallNow: () => state.now, onNear: () => (state.events += 1) };
  const worlds = [0, 1].map(() =>
    createWorld(parseTestDescriptors(LIMITS), { store, nearWarnings: new NearWarnings(options) }),
  );
  let turn = 0;
  /** A call whose response Envoy discards. A negative cost is a refund. */
  const pay = (key: string, cost: number): RateLimitResponse => {
    const world = worlds[order[turn++ % order.length] as number] as World;
    return sendRequest(world, `${key}=a@${cost}`);
  };
  const request = (key: string, cost = 1): void => {
    if (pay(key, cost).responseHeaders?.some((header) => header.key === 'x-ratelimit-near'))
      state.headers += 1;
  };
  return { state, request, pay };
}

describe.each([[[0]], [[0, 1]], [[0, 0, 1]], [[0, 1, 1, 0]]])(
  'replicas in the order %j',
  (order) => {
    test.each([
      ['one hit per request', 'customer', 1, null, 12],
      ['a limit of 1', 'one', 1, null, 3],
      ['pay afterwards', 'tokens', 0, 1000, 13],
      ['a payment that exceeds the limit', 'tokens', 0, 7000, 4],
      ['reserve and refund', 'sliding', 2000, -1900, 90],
      ['charge: all', 'all', 1, null, 110],
      ['charge: all with payments of one hit', 'all', 0, 1, 110],
      ['charge: all with a first cost of one hit', 'all', 1, 20, 7],
      ['the prompt reaches the threshold', 'all', 20, 10, 5],
      ['the completion reaches the threshold', 'all', 10, 20, 5],
    ])('%s', (_, key, first, afterwards, times) => {
      const { state, request, pay } = createReplicas(order);
      for (let i = 0; i < times; i += 1) {
        request(key, first);
        if (afterwards !== null) pay(key, afterwards);
      }
      expect(state).toMatchObject({ events: 1, headers: 1 });
    });

    test('a bucket that stays near its limit warns once per window length', () => {
      const { state, request } = createReplicas(order);
      state.now += 50_000;
      for (let i = 0; i < 8; i += 1) request('bucket');
      const headersAfter = (seconds: number): number => {
        for (let i = 0; i < seconds; i += 1) {
          state.now += 1000;
          request('bucket');
        }
        return state.headers;
      };
      expect([15, 44, 4].map(headersAfter)).toEqual([1, 1, 2]);
      expect(state.events).toBe(2);
    });

    test('the next fixed window warns again', () => {
      const { state, request } = createReplicas(order);
      for (const now of [86_399_999, 86_400_000]) {
        state.now = now;
        for (const cost of [8, 1, 1]) request('customer', cost);
      }
      expect(state).toMatchObject({ events: 2, headers: 2 });
    });
  },
);

describe('a warning', () => {
  testScenarios(FILE, {
    'costs each replica one store call, and none below the threshold':
      'customer=a@7 calls=1, customer=a near warned calls=2, b: customer=a calls=2, customer=a calls=1',
    'is never replayed during overload':
      'with overload, add one=a 1, one=a rejected near warned ttl=0',
    'of a hidden limit has no header': 'hidden=a@8 near',
    'that a reported cost causes reaches the next request':
      'customer=a,weir_cost=reported@8 near, b: customer=a,weir_cost=upfront warned, customer=a,weir_cost=upfront',
    'that a rule with costs causes reaches the next request':
      'with costs: reported, customer=a@8 near, customer=a warned',
    "comes again for a customer's new limit":
      'plan=a@80 near warned, customer plan=a 101/day, plan=a near warned, customer plan=a 102/day, plan=a near warned',
    'does not count the hits that a rejection has dropped': `with charge: all_or_nothing, customer=a@7,
      customer=a@4 rejected dropped, customer=a,weir_cost=reported@4 rejected near`,
    'does not count them in a sliding window either':
      'sliding=a@10001 rejected dropped, one=a@2 rejected near warned',
    'is never caused by a refund, a limit of 0, a failure or a forced mode': `add customer=a 9, customer=a@-1,
      zero=a rejected, down, customer=a failed, up, force local, customer=b@9`,
  });
});

test.each([
  ['customer', Date.UTC(2030, 0, 11)],
  ['bucket', Date.UTC(2030, 0, 10, 2, 0, 8)],
])('the event of a %s has its descriptor, count and reset time', (key, resetsAt) => {
  const readings: unknown[] = [];
  const wallNow = () => Date.UTC(2030, 0, 10, 2);
  const nearWarnings = new NearWarnings({
    keyPrefix: '',
    wallNow,
    onNear: (...args) => readings.push(args[2]),
  });
  runScenario(FILE, `other=a;ip=a@0;${key}=a@8 rejected warned`, { nearWarnings });
  expect(readings).toEqual([{ entries: [{ key, value: 'a' }], count: 8, resetsAt }]);
});

test('if the store cannot serve a marker, the response is sent and the replica warns once', () => {
  const memory = new MemoryCounterStore({ now: () => 0 });
  const store: Pick<CounterStore, 'charge'> = {
    charge: (groups, listener) => {
      const [group] = groups;
      if (!group?.charges[0]?.key.startsWith('near,')) return memory.charge(groups, listener);
      group.failure = { code: 'timeout', text: 'timed out' };
      return listener.onComplete(groups);
    },
  };
  const nearWarnings = new NearWarnings({ keyPrefix: '', wallNow: () => 0, onNear: () => {} });
  const world = createWorld(parseTestDescriptors(LIMITS), { store, nearWarnings });
  const headers = [8, 1].map(
    (hitsAddend) => (world.ask('customer=a', { hitsAddend }) as RateLimitResponse).responseHeaders,
  );
  expect(headers).toEqual([[{ key: 'x-ratelimit-near', value: 'daily' }], null]);
});

test('two replicas with Redis record every warning once', { tags: 'slow' }, async () => {
  const env = { EVENTS_STREAM: 'ev', CACHE_KEY_PREFIX: 'test:', LOG_LEVEL: 'error' };
  const { a, b, redis: server } = await startReplicaPair(LIMITS, env);
  const redis = connectRedis(server.port);
  let turn = 0;
  /** Returns whether the response has the header. */
  const send = async (text: string): Promise<boolean> =>
    'x-ratelimit-near' in (await (turn++ % 2 === 0 ? a : b).send(text)).headers;
  const countHeaders = async (descriptor: string, costs: readonly number[]): Promise<number> => {
    let headers = 0;
    for (const cost of costs) headers += Number(await send(`${descriptor}@${cost}`));
    return headers;
  };

  const customers = Array.from({ length: 40 }, (_, index) => `c${index}`);
  // Both calls of a customer are in flight together, one at each replica.
  const burst = await Promise.all(
    customers.flatMap((name) => [send(`customer=${name}@8`), send(`customer=${name}@1`)]),
  );
  expect(burst.filter(Boolean)).toHaveLength(40);
  for (let ip = 1; ip <= 10; ip += 1) await send(`ip=${ip}@1`);
  expect(await countHeaders('customer=lone', [8, 1, 1])).toBe(1);
  expect(await countHeaders('bucket=a', [8, 1, 1])).toBe(1);

  expect(await countHeaders('plan=x', [25])).toBe(0);
  const table = join(a.directory, '.plans.csv');
  writeFileSync(table, 'plan=x,small\n');
  const [code] = await a.weir('customer', 'import', 'near', table, '--reason', 'downgrade');
  expect(code).toBe(0);
  for (const { explain } of [a, b]) {
    await until(
      () => explain('plan=x', 'near'),
      (text) => text.includes('30/day'),
    );
  }
  expect(await countHeaders('plan=x', [1, 1, 1, 1, 1, 1])).toBe(1);

  const countEvents = async (): Promise<number> => {
    const entries = await redis.xrange('ev:abuse', '-', '+');
    return entries.filter(([, fields]) => fields.includes('near-limit')).length;
  };
  expect(await until(countEvents, (count) => count >= 43)).toBe(43);
  const markers = await redis.keys('*near,first*');
  expect(markers.filter((key) => key.startsWith('test:'))).toHaveLength(43);
});
