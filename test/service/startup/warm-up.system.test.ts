import { Redis } from 'ioredis';
import { describe, expect, test } from 'vitest';
import { HybridClock } from '../../../src/core/hlc/hybrid-clock.ts';
import { ActiveOverrides } from '../../../src/customers/overrides/active-overrides.ts';
import { warmUp } from '../../../src/service/startup/warm-up.ts';
import { CgroupFiles } from '../../support/cgroup-files.ts';
import { EVENT_MS_MAX, until } from '../../support/child.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { spawnService, startService } from '../../support/service.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { expectTiming } from '../../support/timing.ts';

/** Starts a service and returns its Redis usage and its metrics page. */
async function observeStartup(env: Readonly<Record<string, string>>) {
  await using redis = await startRedis();
  await using service = await startService({ redisPort: redis.port, env });
  return { ...(await readRedisUsage(redis.port)), page: await service.get('metrics', '/metrics') };
}

async function readRedisUsage(port: number): Promise<{ read: number; keys: string[] }> {
  const client = new Redis(port);
  const stats = await client.info('commandstats');
  const keys = (await client.keys('*')).filter(
    (key) => !/weir:(?:serving|limits|ready|sequence)/.test(key),
  );
  client.disconnect();
  const count = (command: string): number =>
    Number(new RegExp(`^cmdstat_${command}:calls=(\\d+)`, 'm').exec(stats)?.[1] ?? 0);
  // Only counters are read with EVALSHA, apart from one write for readiness. Each heartbeat has one GET and one SET.
  return { read: count('evalsha') <= 1 ? 0 : count('get') - count('set'), keys };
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
    // The only call is the write for readiness.
    expect(page).toMatch(/^weir_redis_calls_total\{.*\} 1$/m);
    expect(page).toContain('weir_breaker_closed{');
    expect(page).not.toMatch(/^weir_breaker_closed\{.*\} 0$/m);
    expect(page).not.toMatch(/^weir_(?:degraded_charges|grpc_calls|redis_errors)\w*\{.*\} [1-9]/m);
  },
);

test('is skipped with the grpc-js listener', async () => {
  expect((await observeStartup({ GRPC_LISTENER: 'grpc-js' })).read).toBe(0);
});

describe('under a CPU limit', () => {
  const LONGER = 'warming up for longer';

  test('warms up for longer without counting, and then reports throttling', async () => {
    using cgroup = new CgroupFiles('0::/', { 'cpu.max': '99000 100000' });
    await using redis = await startRedis();
    await using service = await startService({ redisPort: redis.port, env: cgroup.buildEnv() });
    const { read, keys } = await readRedisUsage(redis.port);
    expect(keys).toEqual([]);
    expect(await service.metricSum('weir_redis_calls_total')).toBe(1);
    expect(service.child.output).toContain(LONGER);
    expectTiming(() => expect(read).toBeGreaterThan(500));
    const readProblem = () => service.metricSum('weir_problem', 'kind="cpu_throttled"');
    expect(await readProblem()).toBe(0);
    cgroup.setThrottledPeriods(600);
    await until(readProblem, (value) => value === 1);
  });

  test('starts as usual with a whole core', async () => {
    using cgroup = new CgroupFiles('0::/', { 'cpu.max': '100000 100000' });
    expect((await observeStartup(cgroup.buildEnv())).read).toBeLessThan(500);
  });

  test('is not ready during the warm-up, which a signal ends', async () => {
    using cgroup = new CgroupFiles('0::/', { 'cpu.max': '25000 100000' });
    await using redis = await startRedis();
    await using service = await spawnService({ redisPort: redis.port, env: cgroup.buildEnv() });
    await service.child.ready(async () => service.child.output.includes(LONGER));
    const { status } = await fetch(`http://127.0.0.1:${service.ports.http}/healthcheck`);
    expect(await service.stop()).toEqual({ code: 0, signal: null });
    const { read } = await readRedisUsage(redis.port);
    expectTiming(() => {
      expect(status).not.toBe(200);
      expect(read).toBeLessThan(1000);
    });
  });
});
