/** Loses individual Redis calls and replies. Each hit must still be counted once. */
import { expect, test } from 'vitest';
import { RlsClient } from '../support/clients/rls-client.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import type { Service } from '../support/service.ts';
import { LONG_REDIS_TIMEOUT, readCounts, startShop, userRequest, withRedis } from './harness.ts';
import { RedisFaultProxy } from './redis-fault-proxy.ts';

const SEQUENCES = '*weir:sequence*';

/** Resolves when no hits are left to replay or confirm. */
async function waitForReplay(service: Service): Promise<void> {
  await service.waitForMetric('weir_local_ledger_counters', 0);
}

/** Longer than a sequence key's TTL and shorter than the counters'. */
const FILLER_SECONDS = 86_400;

async function evictSequences(port: number): Promise<void> {
  await withRedis(port, async (redis) => {
    await redis.config('SET', 'maxmemory-policy', 'volatile-ttl');
    await redis.config('SET', 'maxmemory', '4mb');
    const filler = 'x'.repeat(10_000);
    for (let key = 0; (await redis.keys(SEQUENCES)).length > 0; key += 1) {
      await redis.set(`filler-${key}`, filler, 'EX', FILLER_SECONDS);
    }
  });
}

async function deleteSequences(port: number): Promise<void> {
  await withRedis(port, async (redis) => redis.del(...(await redis.keys(SEQUENCES))));
}

test.each([
  ['evicted', evictSequences],
  ['deleted', deleteSequences],
])('counts once when a reply is lost and its sequence key is then %s', async (_, forget) => {
  await using redis = await startRedis();
  await using proxy = await RedisFaultProxy.to(redis.port);
  await using service = await startShop({ redisPort: proxy.port, env: LONG_REDIS_TIMEOUT });
  using client = new RlsClient(service.ports.grpc);
  await client.shouldRateLimit(userRequest(1));
  proxy.loseNext('reply');
  await client.shouldRateLimit(userRequest(1));
  proxy.cut();
  await forget(redis.port);
  proxy.restore();
  await waitForReplay(service);
  await client.shouldRateLimit(userRequest(1));
  expect((await readCounts(redis.port))[1]).toBe(3);
  expect(await service.metric('weir_local_hits_unknown_total')).toBe(1);
});

test('counts once when a delayed call arrives after Redis recovers from OOM', async () => {
  await using redis = await startRedis();
  await using proxy = await RedisFaultProxy.to(redis.port);
  await using service = await startShop({ redisPort: proxy.port, env: LONG_REDIS_TIMEOUT });
  using client = new RlsClient(service.ports.grpc);
  await client.shouldRateLimit(userRequest(1));
  // The first call on a connection has no server-side deadline yet.
  await proxy.reconnect(service);
  proxy.loseNext('call-held');
  await client.shouldRateLimit(userRequest(1));
  await service.waitForMetric('weir_store_healthy{store="redis"}', 1);
  await withRedis(redis.port, async (connection) => {
    await connection.config('SET', 'maxmemory', '1');
    await client.shouldRateLimit(userRequest(2));
    expect(await service.metric('weir_store_healthy{store="redis"}')).toBe(0);
    await connection.config('SET', 'maxmemory', '0');
  });
  proxy.release();
  await waitForReplay(service);
  expect((await readCounts(redis.port)).slice(1, 3)).toEqual([2, 1]);
});

test('replays a lost call without further traffic', async () => {
  await using redis = await startRedis();
  await using proxy = await RedisFaultProxy.to(redis.port);
  await using service = await startShop({ redisPort: proxy.port, env: LONG_REDIS_TIMEOUT });
  using client = new RlsClient(service.ports.grpc);
  await client.shouldRateLimit(userRequest(1));
  proxy.loseNext('call');
  await client.shouldRateLimit(userRequest(1));
  await waitForReplay(service);
  expect((await readCounts(redis.port))[1]).toBe(2);
  expect(await service.metric('weir_local_hits_replayed_total')).toBe(1);
});

const CUTS = 4;
/** A connection must last this long for Weir to reconnect immediately. */
const HELD_MS = 1100;

test('degrades only the calls in flight when connections are cut repeatedly', async () => {
  await using redis = await startRedis();
  await using proxy = await RedisFaultProxy.to(redis.port);
  await using service = await startShop({ redisPort: proxy.port, env: LONG_REDIS_TIMEOUT });
  using client = new RlsClient(service.ports.grpc);
  let sent = 0;
  const sendChecks = async (ms: number): Promise<void> => {
    // The first call loses the connection and the second one waits for the next. Its age counts from then.
    for (let call = 0; call < 2; call += 1, sent += 1) await client.shouldRateLimit(userRequest(1));
    const endMs = performance.now() + ms;
    for (; performance.now() < endMs; sent += 1) await client.shouldRateLimit(userRequest(1));
  };
  for (let cut = 0; cut < CUTS; cut += 1) {
    await sendChecks(HELD_MS);
    proxy.loseNext('reply');
  }
  await sendChecks(HELD_MS);
  await waitForReplay(service);
  expect((await readCounts(redis.port))[1]).toBe(sent);
  const degraded = 'weir_degraded_charges_total{mode="local",reason="unavailable"}';
  expect(await service.metric(degraded)).toBe(CUTS);
});
