import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { HybridClock } from '../../src/core/hlc/hybrid-clock.ts';
import { ActiveOverrides } from '../../src/overrides/active-overrides.ts';
import { warmUp } from '../../src/service/warm-up.ts';
import { EVENT_MS_MAX } from '../support/child.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { startService } from '../support/service.ts';
import { parseTestSettings } from '../support/settings.ts';
import { expectTiming } from '../support/timing.ts';

/** Starts a service and returns its Redis usage and its metrics page. */
async function observeStartup(env: Readonly<Record<string, string>>) {
  await using redis = await startRedis();
  await using service = await startService({ redisPort: redis.port, env });
  return { ...(await readRedisUsage(redis.port)), page: await service.get('metrics', '/metrics') };
}

async function readRedisUsage(port: number): Promise<{ read: number; keys: string[] }> {
  const client = new Redis(port);
  const stats = await client.info('commandstats');
  const keys = (await client.keys('*')).filter((key) => !key.startsWith('weir:serving'));
  client.disconnect();
  const count = (command: string): number =>
    Number(new RegExp(`^cmdstat_${command}:calls=(\\d+)`, 'm').exec(stats)?.[1] ?? 0);
  // Each heartbeat has one GET and one SET.
  return { read: count('get') - count('set'), keys };
}

test('reads counters from Redis if there is enough time', async () => {
  await using redis = await startRedis();
  const settings = parseTestSettings({ REDIS_URL: `127.0.0.1:${redis.port}` });
  const clocks = { wallNow: Date.now, monotonicNow: () => performance.now() };
  const overrides = new ActiveOverrides({ nearLimitRatio: 1, ...clocks });
  await warmUp(settings, { overrides, hybridClock: new HybridClock() }, EVENT_MS_MAX);
  // The connections use the same 10 counters, and a batch reads each counter once.
  expect((await readRedisUsage(redis.port)).read).toBeGreaterThan(5);
});

// Uncompiled code cannot meet these timeouts.
test.each(['10ms', '1ms'])(
  'creates no counters and affects no metrics with REDIS_TIMEOUT=%s',
  async (timeout) => {
    const { read, keys, page } = await observeStartup({ REDIS_TIMEOUT: timeout });
    // A slow machine makes fewer calls.
    expectTiming(() => expect(read).toBeGreaterThan(0));
    expect(keys).toEqual([]);
    expect(page).toMatch(/^weir_redis_calls_total\{.*\} 0$/m);
    expect(page).toContain('weir_breaker_closed{');
    expect(page).not.toMatch(/^weir_breaker_closed\{.*\} 0$/m);
    expect(page).not.toMatch(/^weir_(?:degraded_charges|grpc_calls|redis_errors)\w*\{.*\} [1-9]/m);
  },
);

test('is skipped with the grpc-js listener', async () => {
  expect((await observeStartup({ GRPC_LISTENER: 'grpc-js' })).read).toBe(0);
});
