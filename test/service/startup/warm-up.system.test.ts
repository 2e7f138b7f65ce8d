import { Redis } from 'ioredis';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { HybridClock } from '../../../src/core/hlc/hybrid-clock.ts';
import { ActiveOverrides } from '../../../src/customers/overrides/active-overrides.ts';
import * as v8Flags from '../../../src/runtime/v8-flags.ts';
import { warmUp } from '../../../src/service/startup/warm-up.ts';
import { getRedisProxy } from '../../../src/service/stores/redis-proxy.ts';
import type { RedisSettings } from '../../../src/settings/settings.ts';
import { weirAsync } from '../../cli/run-weir.ts';
import { CgroupFiles } from '../../support/cgroup-files.ts';
import { EVENT_MS_MAX, until } from '../../support/child.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithTwemproxy } from '../../support/programs.ts';
import { Twemproxy } from '../../support/redis/redis-proxies.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { StallWatch } from '../../support/runner/stall-watch.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { SERVICE_MAIN, spawnService, startService } from '../../support/service.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { expectTiming, expectUnlessStalled } from '../../support/timing.ts';

/** The calls of the first step, which even a slow Redis gets. */
const FIRST_CALLS = 40;
/** With KEY_FORMAT=reference, each second has its own counters. */
const COUNTERS = 30;

/** Starts a Redis and a client, both for the rest of the test. */
async function startObservedRedis() {
  const server = await startRedis();
  const client = new Redis(server.port);
  onTestFinished(async () => {
    client.disconnect();
    await server.stop();
  });
  /** Each script call is one batch of charges. */
  const countScriptCalls = async (): Promise<number> => {
    const stats = await client.info('commandstats');
    const [, calls = 0, rejected = 0] =
      /evalsha:calls=(\d+).*rejected_calls=(\d+)/.exec(stats) ?? [];
    return Number(calls) + Number(rejected);
  };
  await client.config('RESETSTAT');
  const countConnections = async (): Promise<number> =>
    Number(/total_connections_received:(\d+)/.exec(await client.info('stats'))?.[1]);
  return { port: server.port, client, countScriptCalls, countConnections };
}

function createOptions() {
  const clocks = { wallNow: Date.now, monotonicNow: () => performance.now() };
  const overrides = new ActiveOverrides({ nearLimitRatio: 1, ...clocks });
  return { overrides, hybridClock: new HybridClock(), hasCpuLimit: false };
}

function runWarmUp(env: Readonly<Record<string, string>>, waitingMsMax?: number): Promise<void> {
  return warmUp(parseTestSettings(env), createOptions(), waitingMsMax);
}

test.each(['exact', 'reference'])(
  'counts in Redis, where its counters expire within seconds with KEY_FORMAT=%s',
  async (format) => {
    const { port, client, countScriptCalls } = await startObservedRedis();
    const monitor = await client.monitor();
    onTestFinished(() => monitor.disconnect());
    const counters = new Set<string>();
    monitor.on('monitor', (_time, [command, key]: [string, string]) => {
      if (/^(?:incrby|set)$/i.test(command) && key.includes('weir-rehearsal')) counters.add(key);
    });
    const env = { KEY_FORMAT: format, EXPIRATION_JITTER_MAX_SECONDS: '300' };
    await runWarmUp({ REDIS_URL: `127.0.0.1:${port}`, ...env }, EVENT_MS_MAX);
    for (const key of await client.keys('*'))
      if (!key.includes('weir:sequence:')) expect(await client.pttl(key), key).toBeLessThan(5000);
    await expect.poll(() => counters.size).toBeGreaterThanOrEqual(COUNTERS);
    // Each script call costs a round trip.
    expect(await countScriptCalls()).toBeLessThan(100);
  },
);

test('does not postpone TurboFan beyond its end, which would spoil the saved bytecode', async () => {
  using postpone = vi.spyOn(v8Flags, 'postponeTurboFan');
  await runWarmUp({ REDIS_URL: `127.0.0.1:${(await startObservedRedis()).port}` }, EVENT_MS_MAX);
  expect(postpone).not.toHaveBeenCalled();
});

test('ends after its first step if Redis is slow', async () => {
  const { port, countScriptCalls, countConnections } = await startObservedRedis();
  await using link = await DistantLink.start(port, 150);
  await runWarmUp({ REDIS_URL: `127.0.0.1:${link.port}` });
  expect(await countScriptCalls()).toBeLessThanOrEqual(FIRST_CALLS);
  expect(await countConnections()).toBe(1);
});

test.each([
  [EVENT_MS_MAX, 2],
  // The first service needs about 7 round trips, which is less than this time but more than half of it.
  [1000, 1],
])('with %i ms to wait for a distant Redis, starts %i services', async (waitingMsMax, services) => {
  const { port, countConnections } = await startObservedRedis();
  await using link = await DistantLink.start(port, 100);
  await runWarmUp({ REDIS_URL: `127.0.0.1:${link.port}` }, waitingMsMax);
  expect(await countConnections()).toBe(services);
});

test('opens no second connection if Redis refuses its calls', async () => {
  const { port, client, countConnections } = await startObservedRedis();
  await client.acl('SETUSER', 'weir', 'on', '>secret', '~shop:*', '+@all');
  await runWarmUp({ REDIS_URL: `127.0.0.1:${port}`, REDIS_AUTH: 'weir:secret' }, EVENT_MS_MAX);
  expect(await countConnections()).toBe(1);
});

// Uncompiled code cannot meet these timeouts.
test.each(['10ms', '1ms'])(
  'leaves no metric, event, history or client with REDIS_TIMEOUT=%s',
  async (timeout) => {
    const { port, client, countScriptCalls } = await startObservedRedis();
    const adminPort = String(await freePort());
    const env = { REDIS_TIMEOUT: timeout, ADMIN_PORT: adminPort, EVENTS_STREAM: 'events' };
    await using service = await startService({ redisPort: port, env });
    const scriptCalls = await countScriptCalls();
    // A slow machine makes fewer calls.
    expectTiming(() => expect(scriptCalls).toBeGreaterThan(10));
    const page = await service.get('metrics', '/metrics');
    // The only call is the write for readiness.
    expect(page).toMatch(/^weir_redis_calls_total\{.*\} 1$/m);
    expect(page).toContain('weir_breaker_closed{');
    expect(page).not.toMatch(/^weir_breaker_closed\{.*\} 0$/m);
    expect(page).not.toMatch(
      /^weir_(?:answers|calls_shed|degraded_charges|grpc_calls|redis_errors)\w*\{.*\} [1-9]/m,
    );
    const top = await weirAsync(['top', '--server', `127.0.0.1:${adminPort}`]);
    expect(top).toMatchObject({ code: 0, errors: [] });
    expect(await service.stop()).toEqual({ code: 0, signal: null });
    await expect.poll(() => client.keys('*rehearsal*')).toEqual([]);
    const stored = await Promise.all((await client.keys('*')).map((key) => dump(client, key)));
    for (const text of [page, service.child.output, ...top.printed, ...stored])
      expect(text).not.toMatch(/rehearsal|client-\d/);
  },
);

test('leaves no event loop lag', async () => {
  // Each step of the warm-up creates one such signal. The lag monitor ignores the time before its first tick.
  const block = `const { timeout } = AbortSignal;
  const delaysMs = [250, 1500];
  AbortSignal.timeout = (ms) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, delaysMs.shift() ?? 0);
    return timeout(ms);
  };`;
  const preload = `--import=data:text/javascript,${encodeURIComponent(block)}`;
  await using service = await startService({ command: [process.execPath, preload, SERVICE_MAIN] });
  const readLag = () => service.metric('nodejs_eventloop_lag_max_seconds');
  const lagSeconds = await until(readLag, (seconds) => seconds > 0);
  expectTiming(() => expect(lagSeconds).toBeLessThan(1));
});

async function dump(client: Redis, key: string): Promise<string> {
  const type = await client.type(key);
  if (type === 'stream') return JSON.stringify(await client.xrange(key, '-', '+'));
  return type === 'hash'
    ? JSON.stringify(await client.hgetall(key))
    : String(await client.get(key));
}

describeWithTwemproxy('behind a detected twemproxy', (program) => {
  test('does not spend its time on detecting the proxy again', async () => {
    await using proxy = await Twemproxy.start(program, [(await startObservedRedis()).port]);
    await using link = await DistantLink.start(proxy.port, 0);
    const settings = parseTestSettings({ REDIS_URL: `127.0.0.1:${link.port}` });
    getRedisProxy(settings.redis as RedisSettings).recordDetection('first-key');
    await warmUp(settings, createOptions(), EVENT_MS_MAX);
    // Each detection would cost two more connections.
    expect(link.acceptedCount).toBe(2);
  });

  test('accepts a key prefix with a hash tag', async () => {
    await using proxy = await Twemproxy.start(program, [(await startObservedRedis()).port]);
    const env = { CACHE_KEY_PREFIX: '{shop}' };
    await using service = await startService({ redisPort: proxy.port, env });
    await expect.poll(() => service.child.output).toContain('weir serves');
    expect(service.child.output).not.toContain('warm-up failed');
  });
});

test('is skipped with the grpc-js listener', async () => {
  const { port, countScriptCalls } = await startObservedRedis();
  await runWarmUp({ REDIS_URL: `127.0.0.1:${port}`, GRPC_LISTENER: 'grpc-js' });
  expect(await countScriptCalls()).toBe(0);
});

test.each([
  ['memory', ['matchDomain']],
  ['Redis', ['matchDomain', 'fits', 'readCount']],
])('its code for %s survives the collection that shrinks an idle heap', async (store, names) => {
  const redisPort = store === 'Redis' ? (await startObservedRedis()).port : undefined;
  // V8 starts that collection by itself only after 8 s. It prints its traces when the process exits.
  const collect = `process.on('SIGUSR2', () => {
    gc({ type: 'major', flavor: 'last-resort' });
    process.exit();
  });`;
  const preload = `--import=data:text/javascript,${encodeURIComponent(collect)}`;
  const flags = ['--expose-gc', '--trace-opt', '--trace-deopt', '--no-concurrent-recompilation'];
  // On a busy machine, the warm-up can end after its first step.
  const eager = ['--invocation-count-for-maglev=1', '--minimum-invocations-after-ic-update=1'];
  const command = [process.execPath, ...flags, ...eager, preload, SERVICE_MAIN];
  await using service = await startService({ command, redisPort });
  await service.stop('SIGUSR2');
  await expect.poll(() => service.child.output).toMatch(/weak objects cleared/);
  const { output } = service.child;
  for (const name of names) {
    expect(output).toMatch(new RegExp(`completed \\w+ing .*JSFunction ${name} `));
    expect(output).not.toMatch(new RegExp(` ${name}>.*weak objects cleared`));
  }
});

describe('under a CPU limit', () => {
  const LONGER = 'warming up for longer';

  test('warms up for longer, and then reports throttling', async () => {
    using cgroup = new CgroupFiles('0::/', { 'cpu.max': '99000 100000' });
    const { port, countScriptCalls } = await startObservedRedis();
    await using service = await startService({ redisPort: port, env: cgroup.buildEnv() });
    const scriptCalls = await countScriptCalls();
    expect(await service.metricSum('weir_redis_calls_total')).toBe(1);
    expect(service.child.output).toContain(LONGER);
    expectTiming(() => expect(scriptCalls).toBeGreaterThan(1000));
    const readProblem = () => service.metricSum('weir_problem', 'kind="cpu_throttled"');
    expect(await readProblem()).toBe(0);
    cgroup.setThrottledPeriods(600);
    await until(readProblem, (value) => value === 1);
  });

  test('starts as usual with a whole core', async () => {
    using cgroup = new CgroupFiles('0::/', { 'cpu.max': '100000 100000' });
    const { port, countScriptCalls } = await startObservedRedis();
    await using _ = await startService({ redisPort: port, env: cgroup.buildEnv() });
    expect(await countScriptCalls()).toBeLessThan(1000);
  });

  test('is not ready during the warm-up, which a signal ends', async () => {
    using cgroup = new CgroupFiles('0::/', { 'cpu.max': '25000 100000' });
    const { port, countScriptCalls } = await startObservedRedis();
    await using service = await spawnService({ redisPort: port, env: cgroup.buildEnv() });
    await using stalls = new StallWatch();
    await service.child.ready(async () => service.child.output.includes(LONGER));
    const { status } = await fetch(`http://127.0.0.1:${service.ports.http}/healthcheck`);
    expect(await service.stop()).toEqual({ code: 0, signal: null });
    const scriptCalls = await countScriptCalls();
    // If this process stalls, the warm-up can finish before the probe or the signal.
    expectUnlessStalled(stalls.wasStalled, () => {
      expect(status).not.toBe(200);
      expect(scriptCalls).toBeLessThan(1000);
    });
  });
});
