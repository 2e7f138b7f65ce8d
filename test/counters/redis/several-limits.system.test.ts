/** Four limits on one descriptor take one Redis round trip, and a rejected request consumes none of them. */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { createWorld, summarize } from '../../limiter/world.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { describeWithMovedClock } from '../../support/programs.ts';
import { startFakeClockRedis } from '../../support/redis/fake-clock-redis.ts';
import { openStore, startFixture } from './fixture.ts';
import type { AllowedCounts, CallerTask } from './limits-caller.ts';

const CALLER = fileURLToPath(new URL('limits-caller.ts', import.meta.url));
/** A shared compile cache halves the startup time of the child processes. */
const COMPILE_CACHE = fileURLToPath(new URL('../../../.cache/compiled', import.meta.url));
const PROCESSES = 3;
/** The number of Redis connections per process. */
const CONNECTIONS = 5;
const REQUESTS_PER_CONNECTION = 40;
const NOW = Date.parse('2028-02-29T23:59:59.990Z');

/** The four limits rotate over the algorithms, so a different one is exhausted first for each key. */
const LIMITS = [200, 300, 400, 500];
const DESCRIPTORS = parseTestDescriptors(`domain: d
descriptors:
${LIMITS.map((_, key) => {
  const [bucket, sliding, month, several] = LIMITS.map(
    (_value, limit) => LIMITS[(limit + key) % 4],
  );
  return `  - key: k${key}
    rate_limits:
      - { name: bucket, unit: second, requests_per_unit: 1, algorithm: token_bucket, burst: ${bucket} }
      - { name: sliding, unit: minute, requests_per_unit: ${sliding}, algorithm: sliding_window }
      - { name: month, unit: month, calendar: true, requests_per_unit: ${month} }
      - { name: several, unit: minute, unit_multiplier: 5, requests_per_unit: ${several} }
`;
}).join('')}`);

/** Runs the task in all processes concurrently, and returns the allowed counts of each. */
async function runCallers(task: CallerTask): Promise<AllowedCounts[]> {
  const env = { ...process.env, NODE_COMPILE_CACHE: COMPILE_CACHE };
  const callers = Array.from({ length: PROCESSES }, () => fork(CALLER, { execArgv: [], env }));
  const nextMessage = (caller: ChildProcess): Promise<unknown> =>
    new Promise((resolve, reject) => {
      caller.once('message', resolve);
      caller.once('exit', (code) => reject(new Error(`a caller process exited with code ${code}`)));
    });
  try {
    for (const caller of callers) caller.send(task);
    await Promise.all(callers.map(nextMessage));
    const allowed = Promise.all(callers.map(nextMessage));
    for (const caller of callers) caller.send('go');
    return (await allowed) as AllowedCounts[];
  } finally {
    for (const caller of callers) caller.kill('SIGKILL');
  }
}

/** Returns the stored values of a caller's counters, keyed without the caller's name. */
async function readCounters(redis: Redis, caller: string): Promise<Record<string, string>> {
  const keys = (await redis.keys(`*=${caller}`)).sort();
  const values = await Promise.all(keys.map((key) => redis.getBuffer(key)));
  return Object.fromEntries(
    keys.map((key, index) => [
      key.slice(0, -caller.length),
      String(values[index]?.toString('hex')),
    ]),
  );
}

describeWithMovedClock('four limits in Redis', (faketime) => {
  test(`allow exactly the smallest limit and count no rejected request, with ${PROCESSES * CONNECTIONS} callers in ${PROCESSES} processes`, async () => {
    // The Redis clock is frozen, so no bucket refills and no window ends.
    await using moved = await startFakeClockRedis(faketime, NOW);
    const { port } = moved.server;
    const requests = LIMITS.map((_, key) => `k${key}=a`);
    const task = { requests, times: REQUESTS_PER_CONNECTION, connections: CONNECTIONS };
    const allowed = await runCallers({ port, descriptors: DESCRIPTORS, ...task });
    const smallestLimit = Math.min(...LIMITS);
    const sums = LIMITS.map((_, key) =>
      allowed.reduce((sum, counts) => sum + (counts[key] as number), 0),
    );
    expect(sums).toEqual(LIMITS.map(() => smallestLimit));

    // A caller that is never rejected must end up with byte-identical counters.
    await using opened = await openStore({ port, timeoutMs: 30_000, now: () => NOW });
    const world = createWorld(DESCRIPTORS, { store: opened.store });
    for (let sent = 0; sent < smallestLimit; sent += 1) {
      await Promise.all(LIMITS.map((_, key) => world.askLater(`k${key}=b`)));
    }
    const redis = new Redis(port);
    const [counters, others] = [await readCounters(redis, 'a'), await readCounters(redis, 'b')];
    redis.disconnect();
    expect(Object.keys(counters)).toHaveLength(16);
    expect(counters).toEqual(others);
  });

  test('take one round trip', async () => {
    await using fixture = await startFixture();
    const world = createWorld(DESCRIPTORS, { store: fixture.store });
    await world.askLater('k0=a');
    await fixture.redis.config('RESETSTAT');
    const codes: string[] = [];
    for (const hitsAddend of [100, 99, 1, 1]) {
      codes.push(summarize(await world.askLater('k0=a', { hitsAddend })).slice(0, 4));
    }
    expect(codes).toEqual(['OK |', 'OK |', 'OVER', 'OVER']);
    const calls = (await fixture.redis.info('commandstats')).match(/^cmdstat_eval\w*:calls=\d+/gm);
    expect(calls).toEqual(['cmdstat_evalsha:calls=4']);
  });
});
