/**
 * Tests WORKERS=n, where several processes serve one port.
 * A cheaper test is test/service/workers/supervisor.system.test.ts.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { createLimitsDirectory } from '../config/support.ts';
import { runAdminCli, startOwnRedis } from '../support/admin-replica.ts';
import { until } from '../support/child.ts';
import { H2Client } from '../support/clients/h2-client.ts';
import { freePort } from '../support/free-ports.ts';
import { Gate } from '../support/gate.ts';
import { connectRedis } from '../support/redis/redis-access.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { StallWatch } from '../support/runner/stall-watch.ts';
import { type Service, spawnService, startService } from '../support/service.ts';
import { expectUnlessStalled } from '../support/timing.ts';

const limits = (perYear: number): string => `
domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: ${perYear} } }
`;
const FILES = { 'shop.yaml': limits(1_000_000) };
const REQUEST = { domain: 'shop', descriptors: [{ entries: [{ key: 'user', value: 'ann' }] }] };
const LIMIT = 'statuses.0.currentLimit.requestsPerUnit';
const STOPPED = { code: 0, signal: null };
const HITS = 'ratelimit_service_rate_limit_total_hits{domain="shop",key1="user"}';
const CALLS = 'weir_grpc_calls_total{outcome="started"}';
const LOADS = [
  'weir_rule_set_version',
  'ratelimit_service_config_load_success',
  'ratelimit_service_config_load_error',
] as const;

/** Opens one connection per caller to a port or socket path. */
async function openCallers(address: number | string, count: number): Promise<H2Client[]> {
  const opened: H2Client[] = [];
  for (let index = 0; index < count; index += 1) {
    const caller = await H2Client.open(address);
    onTestFinished(() => caller[Symbol.dispose]());
    opened.push(caller);
  }
  return opened;
}

/** Returns the IDs of all workers that have served, newest last. */
function workerPids({ child }: Service): number[] {
  return [...child.output.matchAll(/msg="a worker is serving" worker=\d+ pid=(\d+)/g)].map(
    ([, pid]) => Number(pid),
  );
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

async function isHealthy(service: Service): Promise<boolean> {
  return (await service.get('http', '/healthcheck')) === 'OK';
}

async function waitForHealthy(service: Service): Promise<void> {
  await expect.poll(() => isHealthy(service)).toBe(true);
}

/**
 * Scrapes before each connection. A worker answers a scrape after it has acknowledged the previous connection, so the
 * supervisor then knows that worker's exact count.
 */
async function openSixCallers(service: Service): Promise<H2Client[]> {
  const callers: H2Client[] = [];
  while (callers.length < 6) {
    await expect.poll(() => service.metric('weir_grpc_connections')).toBe(callers.length);
    callers.push(...(await openCallers(service.ports.grpc, 1)));
  }
  return callers;
}

test('workers balance connections and aggregate metrics, even when one is killed and replaced', async () => {
  // The service is new, because a supervisor counts closed connections until each worker's next heartbeat.
  await using redis = await startRedis();
  const env = { WORKERS: '3', LOG_LEVEL: 'info' };
  await using service = await startService({ files: FILES, redisPort: redis.port, env });
  const countCrashes = () => service.metric('weir_worker_restarts_total{cause="crashed"}');
  const RULE = 'domain="shop",rule="user",limit="1000000/year"';
  const counts = [
    HITS,
    'ratelimit_service_response_time_seconds_count{grpc_method="ShouldRateLimit"}',
    'weir_answers_total{answer="ok",degraded="false"}',
    'weir_answer_duration_seconds_count',
    `weir_rule_hits_total{${RULE},outcome="within"}`,
    CALLS,
  ];
  const read = () => Promise.all(counts.map((name) => service.metric(name)));
  const before = await read();
  const clients = await openSixCallers(service);
  for (const [index, client] of clients.entries()) {
    for (let call = 0; call <= index; call += 1) await client.call(REQUEST);
  }
  await using stalls = new StallWatch();
  const startMs = performance.now();
  const firstScrape = await read();
  const scrapeMs = performance.now() - startMs;
  await expect.poll(read).toEqual(before.map((count) => count + 21));
  // A scrape fetches the workers' latest counts, but waits at most 2 s for them.
  const wasCurrent = firstScrape[0] === (await read())[0];
  expectUnlessStalled(scrapeMs > 1900 && stalls.wasStalled, () =>
    expect(wasCurrent, 'the first scrape was current').toBe(true),
  );
  const [hits] = (await read()) as [number];
  expect(await service.metric(`weir_rule_fullest_ratio{${RULE}}`)).toBe(hits / 1_000_000);
  expect(await service.metric('weir_grpc_connections')).toBe(6);
  expect(await service.metric('weir_workers{state="serving"}')).toBe(3);
  expect(await service.get('debug', '/stats')).toContain(`shop.user.total_hits: ${hits}`);
  expect(await service.get('debug', '/rlconfig')).toMatch(/^shop\.user: [^\n]+\n$/);
  const json = `http://127.0.0.1:${service.ports.http}/json`;
  const answer = await fetch(json, { method: 'POST', body: JSON.stringify(REQUEST) });
  expect(await answer.json()).toMatchObject({ overallCode: 'OK' });
  const profile = await service.get('debug', '/debug/pprof/profile?seconds=1');
  expect(JSON.parse(profile)).toHaveProperty('nodes');

  // A killed worker is replaced and counted, and no counter decreases.
  const readTotals = () => Promise.all([service.metric(HITS), service.metric(CALLS)]);
  const [hitsBefore, calls] = await until(readTotals, ([total]) => total > hits);
  const [crashed, served] = [await countCrashes(), workerPids(service).length];
  process.kill(workerPids(service).at(-1) as number, 'SIGKILL');
  await expect.poll(() => clients.filter(({ isOpen }) => isOpen).length).toBe(4);
  await until(countCrashes, (now) => now === crashed + 1);
  expect(await readTotals()).toEqual([hitsBefore, calls]);
  await waitForHealthy(service);
  // The others were not disturbed.
  expect(clients.filter(({ isOpen }) => isOpen)).toHaveLength(4);
  for (const client of clients) if (client.isOpen) await client.call(REQUEST);
  for (const client of await openCallers(service.ports.grpc, 3)) await client.call(REQUEST);
  await expect.poll(readTotals).toEqual([hitsBefore + 7, calls + 7]);
  expect(workerPids(service)).toHaveLength(served + 1);
});

/** These tests share one service, so each checks only its own increments. */
describe('several workers', () => {
  const resources = new AsyncDisposableStack();
  let service: Service;
  let adminPort = '';
  const restarts = (cause: string): Promise<number> =>
    service.metric(`weir_worker_restarts_total{cause="${cause}"}`);

  beforeAll(async () => {
    const redis = resources.use(await startRedis());
    adminPort = String(await freePort());
    const env = { WORKERS: '3', LOG_LEVEL: 'info', ADMIN_PORT: adminPort };
    service = resources.use(await startService({ files: FILES, redisPort: redis.port, env }));
  });
  afterAll(() => resources.disposeAsync());

  test('use customer limits when computing an override', async () => {
    const weir = (...args: string[]) => runAdminCli({ ADMIN_PORT: adminPort }, args);
    const target = ['shop', 'user=acme', '--reason', 'test'];
    await weir('customer', 'set', ...target, '--limit', '5000');
    await until(
      () => weir('override', 'set', ...target, '--scale', '2', '--dry-run'),
      (lines) => lines.join().includes('10000/year'),
    );
    await weir('customer', 'delete', ...target);
  });

  test('apply an override of every domain', async () => {
    const clients = await openSixCallers(service);
    const override = (...args: string[]) =>
      runAdminCli({ ADMIN_PORT: adminPort }, ['override', ...args, '--reason', 'test']);
    const expectLimit = async (limit: number) => {
      for (const client of clients)
        await expect.poll(() => client.call(REQUEST)).toHaveProperty(LIMIT, limit);
    };
    await override('set', '*', 'user', '--limit', '9');
    await expectLimit(9);
    await override('clear', '*', 'user');
    await expectLimit(1_000_000);
  });

  test('reload rules together and give a replacement the last valid rules', async () => {
    const clients = await openSixCallers(service);
    const [version, loads, errors] = await Promise.all(LOADS.map((name) => service.metric(name)));
    service.write('shop.yaml', limits(77));
    await expect.poll(() => service.metric(LOADS[0])).toBe(Number(version) + 1);
    for (const client of clients) {
      expect(await client.call(REQUEST)).toHaveProperty(LIMIT, 77);
    }
    expect(await service.metric(LOADS[1])).toBe(Number(loads) + 1);

    service.write('shop.yaml', 'domain: shop\ndescriptors: 5\n');
    await expect.poll(() => service.metric(LOADS[2])).toBe(Number(errors) + 1);
    const served = workerPids(service).length;
    process.kill(workerPids(service).at(-1) as number, 'SIGKILL');
    await expect.poll(() => workerPids(service).length).toBe(served + 1);
    await waitForHealthy(service);
    for (const client of await openCallers(service.ports.grpc, 6)) {
      expect(await client.call(REQUEST)).toHaveProperty(LIMIT, 77);
    }
    service.write('shop.yaml', FILES['shop.yaml']);
    await expect.poll(() => service.metric(LOADS[1])).toBeGreaterThan(Number(loads) + 1);
  });

  test('replace a hung worker and report unhealthy until then', async () => {
    const hung = await restarts('hung');
    const last = workerPids(service).at(-1) as number;
    process.kill(last, 'SIGSTOP');
    const health = await until(
      () => service.get('http', '/healthcheck'),
      (text) => text !== 'OK',
    );
    expect(health).toMatch(/^(worker \d is \w+|1 of 3 workers will be replaced)\n$/);
    await waitForHealthy(service);
    expect(isAlive(last)).toBe(false);
    expect(await restarts('hung')).toBe(hung + 1);
  });
});

describe('shutdown', () => {
  test('responds to every counted call under load', async () => {
    const redis = await startOwnRedis();
    // Workers also share an ephemeral port.
    const env = { WORKERS: '2', LOG_LEVEL: 'info', GRPC_PORT: '0' };
    await using service = await spawnService({ files: FILES, redisPort: redis.port, env });
    // The port is open once this line is logged.
    await service.child.ready(async () => service.child.output.includes('weir serves'));
    const [, port] = /msg="weir serves" grpcPort=(\d+)/.exec(service.child.output) ?? [];
    const clients = await openCallers(Number(port), 6);
    let answered = 0;
    const load = clients.map(async (client) => {
      while (!client.isDraining) {
        const batch = Array.from({ length: 10 }, () => client.tryCall(REQUEST));
        for (const answer of await Promise.all(batch)) answered += answer === null ? 0 : 1;
      }
    });
    await expect.poll(() => answered).toBeGreaterThan(1000);
    expect(await service.stop()).toEqual(STOPPED);
    await Promise.all(load);
    const admin = connectRedis(redis.port);
    const [key] = await admin.keys('*user*');
    expect(Number(await admin.get(key as string))).toBe(answered);
    expect(workerPids(service).some(isAlive)).toBe(false);
  });

  test('completes calls in flight and leaves no orphans when the supervisor is killed', async () => {
    const path = join(createLimitsDirectory(), 'grpc.sock');
    const redis = await startOwnRedis();
    const gate = await Gate.open(redis.port);
    onTestFinished(() => gate[Symbol.asyncDispose]());
    const env = { WORKERS: '2', GRPC_UDS: path, LOG_LEVEL: 'info', DRAIN_DELAY: '3s' };
    const options = { files: FILES, redisPort: gate.port, env };

    await using killed = await spawnService(options);
    await killed.child.ready(() => isHealthy(killed));
    const clients = await openCallers(path, 2);
    for (const client of clients) await client.call(REQUEST);
    const charged = gate.hold();
    const answers = clients.map((client) => client.call(REQUEST));
    await charged;
    killed.child.signal('SIGKILL');
    await killed.child.exited;
    await expect(H2Client.open(path)).rejects.toThrow('ECONNREFUSED');
    gate.release();
    for (const answer of answers) expect(await answer).toHaveProperty('overallCode', 'OK');
    await expect.poll(() => workerPids(killed).filter(isAlive)).toHaveLength(0);

    // The next process removes the stale socket. It still serves new connections during its drain delay.
    await using next = await spawnService(options);
    await next.child.ready(() => isHealthy(next));
    const stopped = next.stop();
    await expect.poll(() => next.get('http', '/healthcheck')).toBe('draining\n');
    for (const late of await openCallers(path, 2)) {
      expect(await late.call(REQUEST)).toHaveProperty('overallCode', 'OK');
    }
    expect(await stopped).toEqual(STOPPED);
  });
});

describe('startup', () => {
  test('exits with 1 when workers crash repeatedly', async () => {
    const crash = "if (process.argv[2] === 'worker') process.exit(7);";
    const script = join(createLimitsDirectory({ 'crash.mjs': crash }), 'crash.mjs');
    const redis = await startOwnRedis();
    const env = { WORKERS: '2', NODE_OPTIONS: `--import=${script}` };
    await using service = await spawnService({ files: FILES, redisPort: redis.port, env });
    expect(await service.child.exited).toEqual({ code: 1, signal: null });
    expect(service.child.output).toMatch(
      /weir is exiting after a fatal error.*workers exited within 60 s/,
    );
    expect(service.child.output).toMatch(/a worker exited.*code=7/);
  });

  test('exits with 1 and names a file that the workers cannot read', async () => {
    const redis = await startOwnRedis();
    const env = {
      WORKERS: '2',
      GRPC_SERVER_USE_TLS: 'true',
      GRPC_SERVER_TLS_CERT: '/nowhere/cert.pem',
      GRPC_SERVER_TLS_KEY: '/nowhere/key.pem',
    };
    await using service = await spawnService({ files: FILES, redisPort: redis.port, env });
    expect(await service.child.exited).toEqual({ code: 1, signal: null });
    expect(service.child.output).toContain('GRPC_SERVER_TLS_CERT=/nowhere/cert.pem');
  });
});
