/** The over-limit cache must not keep rejecting a client for hits that the store has since removed. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import { createPerSecondSplit } from '../../src/counters/split/split-counter-store.ts';
import type { ChargeGroup } from '../../src/limiter/counter-store.ts';
import { OverLimitCache } from '../../src/limiter/over-limit-cache.ts';
import { startOwnRedis } from '../support/admin-replica.ts';
import { parseTestDescriptors } from '../support/limits-text.ts';
import { startClusterRig } from '../support/redis/cluster-rig.ts';
import { startReplicaPair } from '../support/replica-pair.ts';
import { createWorld, summarize } from './world.ts';

const FILE = `domain: d
descriptors:
  - { key: daily, rate_limit: { unit: day, requests_per_unit: 8 } }
  - { key: burst, rate_limit: { unit: second, requests_per_unit: 3 } }
  - key: both
    rate_limits: [{ unit: day, requests_per_unit: 8 }, { unit: second, requests_per_unit: 3 }]
`;

/** `send` charges its requests in one batch, so each sees the hits of the earlier ones before any rollback. */
function createShardedWorld(stopsIncrementWhenOver: boolean) {
  const batch: ChargeGroup[] = [];
  const cache = new OverLimitCache(10_000);
  const world = createWorld(parseTestDescriptors(FILE), {
    store: { charge: (groups) => batch.push(...groups) },
    overLimitCache: cache,
    stopsIncrementWhenOver,
    hasProvisionalCounts: () => true,
  });
  const now = () => world.clock;
  const perSecond = new MemoryCounterStore({ now });
  const split = createPerSecondSplit({ main: world.store, perSecond, monotonic: now });
  const send = async (...requests: string[]): Promise<string> => {
    const responses = requests.map((request) => world.askLater(request));
    split.charge(batch.splice(0), world.limiter);
    return (await Promise.all(responses)).map(summarize).at(-1) as string;
  };
  return { world, cache, send };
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

test("another client's rejected burst rejects a shared counter for at most a second", async () => {
  const { world, send } = createShardedWorld(false);
  expect(await send(...Array(8).fill('daily=all;both=ann'), 'daily=all')).toMatch(/^OVER/);
  world.clock += 1000;
  expect(await send('daily=all')).toBe('OK | OK 3');
});

test('an exhausted counter is still cached', async () => {
  const { cache, send } = createShardedWorld(true);
  await send(...Array(8).fill('daily=ann'), 'daily=ann;burst=ann');
  expect(await send('daily=ann')).toBe('OVER | OVER 0');
  expect(cache.hitCount).toBe(1);
});

describe('a replica rereads a cached counter', () => {
  const STOP = { STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT: 'true' };
  const DAILY = 'unit: day, requests_per_unit: 3';
  const startCluster = async () => {
    const redis = await startClusterRig({ hasReplicas: false });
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
  ])('%s', async (_, other, createEnv) => {
    const { a, b } = await startReplicaPair(
      `domain: shop\ndescriptors:\n  - { key: user, rate_limit: { ${DAILY} } }\n  - { key: other, ${other} }\n`,
      { LOCAL_CACHE_SIZE_IN_BYTES: '10000', ...(await createEnv()) },
    );
    expect(await a.allowed('user=ann', 4)).toBe(3);
    // Like a rollback, a refund at another replica lowers the count without telling this cache.
    await b.send('user=ann@-4');
    await expect.poll(async () => (await a.send('user=ann')).status, { timeout: 10_000 }).toBe(200);
  });
});
