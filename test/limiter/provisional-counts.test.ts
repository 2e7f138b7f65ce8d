/** The over-limit cache must not keep rejecting a client for hits that the store has since removed. */
import { setImmediate } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { HOURLY_LIMIT } from '../../src/counters/groups.ts';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import { createPerSecondSplit } from '../../src/counters/split/split-counter-store.ts';
import { OverLimitCache } from '../../src/limiter/cache/over-limit-cache.ts';
import type { ChargeGroup, CounterStore } from '../../src/limiter/counter-store.ts';
import { startOwnRedis } from '../support/admin-replica.ts';
import { parseTestDescriptors } from '../support/limits-text.ts';
import { startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { startReplicaPair } from '../support/replica-pair.ts';
import { createWorld, sendRequest, summarize } from './world.ts';

const TIMEOUT_MS = 20;
const STORE_TIMEOUT_MS = 15;
const FILE = `domain: d
descriptors:
  - { key: daily, rate_limit: { unit: day, requests_per_unit: 8 } }
  - { key: burst, rate_limit: { unit: second, requests_per_unit: 3 } }
  - key: both
    rate_limits: [{ unit: day, requests_per_unit: 8 }, { unit: second, requests_per_unit: 3 }]
`;

/** `send` charges its requests in one batch, so each sees the hits of the earlier ones before any rollback. */
function createShardedWorld(
  stopsIncrementWhenOver: boolean,
  code: 'timeout' | 'unavailable' = 'timeout',
) {
  const queued: Parameters<CounterStore['charge']>[] = [];
  const redis = { calls: 0, roundTripMs: 0, hangingKey: /^$/ };
  const world = createWorld(parseTestDescriptors(FILE), {
    store: { charge: (...call) => queued.push(call) },
    overLimitCache: new OverLimitCache(10_000),
    stopsIncrementWhenOver,
    hasProvisionalCounts: () => true,
  });
  const now = () => world.clock;
  const perSecond = new MemoryCounterStore({ now });
  const split = createPerSecondSplit({ main: world.store, perSecond, monotonic: now });
  const getDeadline = (group: ChargeGroup) => Math.min(group.deadlineMs, now() + STORE_TIMEOUT_MS);
  const getReplyTime = ({ charges }: ChargeGroup) =>
    charges.some(({ key }) => redis.hangingKey.test(key)) ? Infinity : now() + redis.roundTripMs;
  const lastResponse = { at: 0 };
  const send = async (...requests: string[]): Promise<string> => {
    const responses = requests.map((request) =>
      world.askLater(request, { deadlineMs: now() + TIMEOUT_MS }).finally(() => {
        lastResponse.at = now();
      }),
    );
    while (queued.length > 0) {
      const calls = queued.splice(0);
      const groups = calls.flatMap(([callGroups]) => callGroups);
      redis.calls += 1;
      const late = groups.filter((group) => getDeadline(group) < getReplyTime(group));
      for (const group of late) group.failure = { code, text: 'no reply' };
      const answered = groups.filter((group) => !late.includes(group));
      split.charge(answered, { onComplete: () => {} });
      // A call completes with its last group, independently of the other calls in its batch.
      const ends = calls.map(([callGroups, listener]) => ({
        at: Math.max(
          ...callGroups.map((group) => Math.min(getReplyTime(group), getDeadline(group))),
        ),
        complete: () => listener.onComplete(callGroups),
      }));
      for (const { at, complete } of ends.toSorted((a, b) => a.at - b.at)) {
        world.clock = Math.max(now(), at);
        complete();
        // Lets a response record its time.
        await setImmediate();
      }
    }
    return (await Promise.all(responses)).map(summarize).at(-1) as string;
  };
  /** Caches ann's daily counter, and then empties it without telling the cache. */
  const cacheEmptyCounter = async (): Promise<void> => {
    await send(...Array(9).fill('daily=ann'));
    const other = createWorld(parseTestDescriptors(FILE), { store: world.store });
    sendRequest(other, 'daily=ann@-9');
  };
  return { world, redis, lastResponse, send, cacheEmptyCounter };
}

test.each([
  ['multiple limits', 'both=ann', false],
  ['STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT', 'daily=ann;burst=ann', true],
])('with %s, a rejected burst does not reject the next second', async (_, request, stops) => {
  const { world, send } = createShardedWorld(stops);
  world.clock += 900;
  expect(await send(...Array(10).fill(request))).toMatch(/^OVER/);
  world.clock += 100;
  expect(await send(request)).toMatch(/^OK/);
});

test('a rejected burst does not reject the next client of a shared counter', async () => {
  const { send } = createShardedWorld(false);
  expect(await send(...Array(8).fill('daily=all;both=ann'), 'daily=all')).toMatch(/^OVER/);
  expect(await send('daily=all')).toBe('OK | OK 3');
});

test("a cached client's bursts do not charge a shared counter", async () => {
  const { world, send } = createShardedWorld(true);
  await send(...Array(9).fill('daily=ann'));
  for (const idleMs of [0, 2000]) {
    world.clock += idleMs;
    await send(...Array(25).fill('daily=ann;burst=all'));
  }
  expect(await send('daily=bob;burst=all')).toBe('OK | OK 7 | OK 2');
});

test.each([
  ['STOP_WHEN_OVER', true],
  ['ALL', false],
])('with policy %s, a client over two limits costs one call per second', async (_, stops) => {
  const { world, redis, send } = createShardedWorld(stops);
  await send(...Array(9).fill('daily=ann;daily=host'));
  redis.calls = 0;
  for (let sent = 0; sent < 30; sent += 1) {
    expect(await send('daily=ann;daily=host')).toMatch(/^OVER/);
    world.clock += 100;
  }
  expect(redis.calls).toBe(3);
});

test.each([
  ['store', 'timeout'],
  ['reconnect', 'unavailable'],
] as const)('a hanging %s delays a cached rejection by one store timeout', async (_, code) => {
  const { world, redis, lastResponse, send } = createShardedWorld(true, code);
  await send(...Array(9).fill('daily=ann'));
  redis.roundTripMs = Infinity;
  const sentAt = world.clock;
  expect(await send('daily=ann;burst=ann')).toMatch(/^OVER/);
  expect(lastResponse.at - sentAt).toBe(STORE_TIMEOUT_MS);
});

test('a failed probe keeps the entry, and is repeated a second later', async () => {
  const { world, redis, send, cacheEmptyCounter } = createShardedWorld(true);
  await cacheEmptyCounter();
  Object.assign(redis, { hangingKey: /ann/, calls: 0 });
  expect([await send('daily=ann'), await send('daily=ann'), redis.calls]).toEqual([
    'OVER | OVER 0',
    'OVER | OVER 0',
    1,
  ]);
  redis.hangingKey = /^$/;
  world.clock += 1000;
  expect(await send('daily=ann')).toBe('OK | OK 7');
});

test('with a distant store, the first request clears an outdated entry in one call', async () => {
  const { redis, send, cacheEmptyCounter } = createShardedWorld(true);
  await cacheEmptyCounter();
  Object.assign(redis, { roundTripMs: 0.6 * TIMEOUT_MS, calls: 0 });
  expect([await send('daily=ann'), redis.calls]).toEqual(['OK | OK 7', 1]);
  expect(await send('daily=ann')).toBe('OK | OK 6');
});

test('an outdated entry rejects none of a burst', async () => {
  const { send, cacheEmptyCounter } = createShardedWorld(false);
  await cacheEmptyCounter();
  expect(await send(...Array(3).fill('daily=ann'))).toBe('OK | OK 5');
});

test('hits that the cache rejected before a credit do not cancel a later refund', () => {
  const cache = new OverLimitCache(10_000);
  const counter = { key: 'ann', limit: HOURLY_LIMIT };
  cache.remember(counter, 9, 1000);
  cache.recordRejection(counter, 5);
  cache.credit('ann', 999);
  expect(cache.absorbRefund(counter, 3, 0)).toBe(3);
});

test('a reported cost of 0 probes its entry', { tags: 'slow' }, async () => {
  const env = { LOCAL_CACHE_SIZE_IN_BYTES: '10000', REDIS_TYPE: 'PROXY' };
  const { a, b } = await startReplicaPair(FILE, env);
  expect(await a.allowed('daily=ann', 9)).toBe(8);
  await b.send('daily=ann@-9');
  expect(await a.allowed('daily=ann,weir_cost=reported@0', 1)).toBe(1);
});

test('a reported cost needs no extra call', async () => {
  const { redis, send } = createShardedWorld(true);
  for (let sent = 0; sent < 20; sent += 1) await send('daily=ann,weir_cost=reported');
  expect(redis.calls).toBe(20);
});

test('the failure mode open does not clear an entry', { tags: 'slow' }, async () => {
  const { a, redis } = await startReplicaPair(
    FILE.replace('key: daily,', 'key: daily, on_store_failure: open,'),
    { LOCAL_CACHE_SIZE_IN_BYTES: '10000', REDIS_TYPE: 'PROXY' },
  );
  expect(await a.allowed('daily=ann', 9)).toBe(8);
  await redis[Symbol.asyncDispose]();
  expect([await a.allowed('daily=ann', 1), await a.allowed('daily=bob', 1)]).toEqual([0, 1]);
});

test.each([
  ['SINGLE', FILE],
  ['PROXY', FILE.slice(0, FILE.indexOf('  - key: both'))],
])(
  'with REDIS_TYPE=%s and no rollbacks, an entry is not probed',
  { tags: 'slow' },
  async (REDIS_TYPE, file) => {
    const { a, b } = await startReplicaPair(file, {
      LOCAL_CACHE_SIZE_IN_BYTES: '10000',
      REDIS_TYPE,
    });
    expect(await a.allowed('daily=ann', 9)).toBe(8);
    await b.send('daily=ann@-9');
    expect(await a.allowed('daily=ann', 1)).toBe(0);
  },
);

describe('a replica probes a cached counter', () => {
  const STOP = { STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT: 'true' };
  const DAILY = 'unit: day, requests_per_unit: 3';
  const startCluster = async () => {
    const redis = await startClusterFixture({ hasReplicas: false });
    onTestFinished(() => redis[Symbol.asyncDispose]());
    return { ...STOP, REDIS_TYPE: 'CLUSTER', REDIS_URL: redis.nodes()[0]?.address ?? '' };
  };
  const startPerSecond = async () => ({
    REDIS_PERSECOND: 'true',
    REDIS_PERSECOND_URL: `redis://127.0.0.1:${(await startOwnRedis()).port}`,
  });

  test.each([
    ['on a cluster', '', startCluster],
    [
      'with a per-second Redis',
      `rate_limits: [{ ${DAILY} }, { unit: second, requests_per_unit: 1 }]`,
      startPerSecond,
    ],
    ['behind a proxy', 'concurrent: { requests: 5, expires: 1h }', () => ({ REDIS_TYPE: 'PROXY' })],
    ['with a leased limit', `rate_limit: { ${DAILY}, quota: leased }`, () => STOP],
    ['with prepaid counters', '', () => ({ QUOTA_PROMOTE_RATE: '1000' })],
  ])('%s', { tags: 'slow' }, async (_, other, createEnv) => {
    const { a, b } = await startReplicaPair(
      `domain: shop\ndescriptors:\n  - { key: user, rate_limit: { ${DAILY} } }\n  - { key: other, ${other} }\n`,
      { LOCAL_CACHE_SIZE_IN_BYTES: '10000', ...(await createEnv()) },
    );
    expect(await a.allowed('user=ann', 4)).toBe(3);
    // Like a rollback, a refund at another replica lowers the count without telling this cache.
    await b.send('user=ann@-4');
    expect(await a.allowed('user=ann', 4)).toBe(3);
  });
});
