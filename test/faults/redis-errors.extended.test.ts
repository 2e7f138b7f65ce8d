/**
 * Tests each kind of Redis error reply under load.
 * A cheaper test is test/counters/redis/redis-errors.test.ts.
 */
import { randomUUID } from 'node:crypto';
import type { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { pause, until } from '../support/child.ts';
import { freePort } from '../support/free-ports.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import {
  expectAccountedFor,
  expectAllCounted,
  expectCounts,
  expectGuarantees,
} from './guarantees.ts';
import {
  countAnswersByUser,
  getUser,
  listAnswers,
  measureRecoveryMs,
  readCounts,
  runUnderLoad,
  startShop,
  USERS,
  waitForDegraded,
  waitForRecovery,
  waitOnePhase,
  withRedis,
} from './harness.ts';
import { PROFILE } from './profile.ts';

const USER = 'weir';
const PASSWORD = randomUUID();
const FLUSHES_MIN = 50;

interface Row {
  readonly name: string;
  /** Injects the fault, which `end` removes. */
  readonly cause: (redis: Redis) => Promise<unknown>;
  readonly end: (redis: Redis) => Promise<unknown>;
  /** The expected degradation reason. A busy machine adds others. */
  readonly reason: string;
}

const rows: Row[] = [
  {
    name: 'OOM',
    cause: (redis) => redis.config('SET', 'maxmemory', '1'),
    end: (redis) => redis.config('SET', 'maxmemory', '0'),
    reason: 'refused',
  },
  {
    name: 'READONLY',
    cause: async (redis) => redis.replicaof('127.0.0.1', await freePort()),
    end: (redis) => redis.replicaof('NO', 'ONE'),
    reason: 'unavailable',
  },
  {
    name: 'a revoked ACL permission',
    cause: (redis) => redis.call('ACL', 'SETUSER', USER, '-evalsha', '-eval'),
    end: (redis) => redis.call('ACL', 'SETUSER', USER, '+evalsha', '+eval'),
    reason: 'refused',
  },
  {
    name: 'NOREPLICAS',
    cause: (redis) => redis.config('SET', 'min-replicas-to-write', '1'),
    end: (redis) => redis.config('SET', 'min-replicas-to-write', '0'),
    reason: 'unavailable',
  },
  {
    name: 'BUSY with a foreign script',
    cause: async (redis) => {
      const other = redis.duplicate();
      const ended = other.call('EVAL', 'while true do end', '0').catch(() => {});
      void ended.then(() => other.disconnect());
      await pause(PROFILE.phaseMs / 10);
    },
    end: (redis) => redis.call('SCRIPT', 'KILL'),
    reason: 'unavailable',
  },
];

/** Makes Redis reply BUSY quickly, and creates the ACL user. */
const ARGS = ['--busy-reply-threshold', '50', '--user', USER, 'on', `>${PASSWORD}`, '~*', '+@all'];

test.each(rows)(
  '$name: responds in time and counts each hit once',
  async ({ name, cause, end, reason }) => {
    await using redis = await startRedis({ args: ARGS });
    const env = { REDIS_AUTH: `${USER}:${PASSWORD}` };
    await using service = await startShop({ redisPort: redis.port, env });
    let [causedMs, endedMs] = [0, 0];
    const result = await runUnderLoad({ service }, () =>
      withRedis(redis.port, async (client) => {
        causedMs = performance.now();
        await cause(client);
        await waitOnePhase();
        await waitForDegraded(service, reason);
        await end(client);
        endedMs = performance.now();
        await waitForRecovery(service);
      }),
    );
    expectGuarantees(result, {
      row: name,
      recoveryMs: measureRecoveryMs(result.report, causedMs, endedMs),
    });
    expect(result.report.summary().degraded[reason]).toBeGreaterThan(0);
    expectAllCounted(result, await readCounts(redis.port));
    expectAccountedFor(result);
  },
  PROFILE.testMsMax,
);

test(
  'reloads repeatedly flushed scripts without degrading calls',
  async () => {
    await using redis = await startRedis();
    await using service = await startShop({ redisPort: redis.port });
    const result = await runUnderLoad({ service }, () =>
      withRedis(redis.port, async (client) => {
        const endMs = performance.now() + PROFILE.phaseMs;
        for (let flushes = 0; flushes <= FLUSHES_MIN || performance.now() < endMs; flushes += 1) {
          await client.script('FLUSH', 'SYNC');
          await pause(1);
        }
      }),
    );
    expectGuarantees(result, { row: 'repeated SCRIPT FLUSH' });
    const { degraded } = result.report.summary();
    expect(degraded['refused']).toBeUndefined();
    const noscripts = result.monitor.last.sum('weir_redis_errors_total', 'class="noscript"');
    expect(noscripts).toBeGreaterThan(0);
    expectAllCounted(result, await readCounts(redis.port));
  },
  PROFILE.testMsMax,
);

test(
  'limits the effect of WRONGTYPE keys to their own counters',
  async () => {
    await using redis = await startRedis();
    await using service = await startShop({ redisPort: redis.port });
    const isAffected = (user: number | null): boolean => user !== null && user % 10 === 3;
    const result = await runUnderLoad({ service }, () =>
      withRedis(redis.port, async (client) => {
        const keys = await until(
          () => client.keys('*user-*3'),
          (found) => found.length === USERS / 10,
        );
        for (const key of keys) await client.multi().del(key).hset(key, 'a', '1').exec();
        await waitOnePhase();
        await waitForDegraded(service, 'refused');
        await client.del(keys);
        await waitOnePhase();
      }),
    );
    expectGuarantees(result, { row: 'WRONGTYPE' });
    const refused = [...listAnswers(result.report)].filter(
      ({ degraded }) => degraded === 'refused',
    );
    expect(new Set(refused.map(({ call }) => isAffected(getUser(call))))).toEqual(new Set([true]));
    const { replayed, confirmed, lost, unknown } = result.monitor.local;
    const admitted = [...listAnswers(result.report)].filter(({ degraded }) => degraded !== null);
    expect({ unknown, all: replayed + confirmed + lost }).toEqual({
      unknown: 0,
      all: admitted.length,
    });
    const sent = countAnswersByUser(result.report, () => true);
    const counted = await readCounts(redis.port);
    const others = (counts: readonly number[]) => counts.filter((_, user) => !isAffected(user));
    expectCounts(others(counted), others(sent));
  },
  PROFILE.testMsMax,
);
