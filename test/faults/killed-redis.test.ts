/** Kills Redis under load and restarts it, either empty or with its data on disk. */
import { expect, test } from 'vitest';
import { until } from '../support/child.ts';
import type { CallResult } from '../support/clients/load-report.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { expectAccountedFor, expectAllCounted, expectGuarantees } from './guarantees.ts';
import {
  countAnswersByUser,
  getUser,
  listAnswers,
  measureRecoveryMs,
  readCounts,
  runUnderLoad,
  startShop,
  sum,
  userRequest,
  waitForDegraded,
  waitForRecovery,
  waitOnePhase,
  withRedis,
} from './harness.ts';
import { isLong, PROFILE } from './profile.ts';
import { RestartableRedis } from './restartable-redis.ts';

/** Slows startup so that Redis replies with LOADING for a while. */
const SLOW_LOADING = [
  // Microseconds per record. A negative value means 1 microsecond per that many records.
  '--key-load-delay',
  isLong ? '-5' : '500',
  '--loading-process-events-interval-bytes',
  '1024',
];

/**
 * Redis writes before it replies, so a killed process loses nothing. With `everysec` it may reply first when the disk
 * is slow.
 */
const WRITES_FIRST = ['--appendonly', 'yes', '--appendfsync', 'no'];

test(
  'replays locally allowed hits to a Redis that restarts empty',
  async () => {
    await using redis = await RestartableRedis.create();
    await redis.start();
    await using service = await startShop({ redisPort: redis.port });
    let [killedMs, startedMs, backMs] = [0, 0, 0];
    const result = await runUnderLoad({ service }, async () => {
      killedMs = performance.now();
      await redis.kill();
      await waitOnePhase();
      await waitForDegraded(service, 'breaker');
      startedMs = performance.now();
      backMs = await redis.start();
      await waitForRecovery(service);
    });
    const recovery = measureRecoveryMs(result.report, killedMs, backMs);
    expectGuarantees(result, { row: 'SIGKILL, back empty', recoveryMs: recovery });
    // The first server's counts are lost, possibly including calls that timed out.
    const isOnSecondServer = ({ degraded, sentMs, answeredMs }: CallResult): boolean =>
      degraded === null ? answeredMs > startedMs : sentMs > killedMs;
    const sure = countAnswersByUser(result.report, isOnSecondServer);
    const unsure = countAnswersByUser(
      result.report,
      (answer) => answer.degraded !== null && !isOnSecondServer(answer),
    );
    for (const [user, count] of (await readCounts(redis.port)).entries()) {
      const minimum = sure[user] as number;
      expect(count, `user-${user}`).toBeGreaterThanOrEqual(minimum);
      expect(count, `user-${user}`).toBeLessThanOrEqual(minimum + (unsure[user] as number));
    }
    expectAccountedFor(result);
    // Traffic returns gradually: the breaker still holds calls back after Redis has made a decision.
    const resumedMs = startedMs + measureRecoveryMs(result.report, killedMs, startedMs);
    const heldBack = countAnswersByUser(
      result.report,
      ({ degraded, sentMs }) => degraded === 'breaker' && sentMs > resumedMs,
    );
    expect(sum(heldBack)).toBeGreaterThan(0);
  },
  PROFILE.testMsMax,
);

test(
  'counts each hit once when Redis restarts with its data after LOADING',
  async () => {
    await using redis = await RestartableRedis.create([...WRITES_FIRST, ...SLOW_LOADING]);
    await redis.start();
    await using service = await startShop({ redisPort: redis.port });
    let [killedMs, backMs] = [0, 0];
    const result = await runUnderLoad({ service }, async () => {
      killedMs = performance.now();
      await redis.kill();
      await waitOnePhase();
      backMs = await redis.start();
      await waitForRecovery(service);
    });
    const recovery = measureRecoveryMs(result.report, killedMs, backMs);
    expectGuarantees(result, { row: 'SIGKILL, back from disk', recoveryMs: recovery });
    expectAllCounted(result, await readCounts(redis.port));
    expectAccountedFor(result);
  },
  PROFILE.testMsMax,
);

test(
  'reports the number of lost hits when Redis restarts from an old snapshot',
  async () => {
    await using redis = await RestartableRedis.create();
    await redis.start();
    await using service = await startShop({ redisPort: redis.port });
    const result = await runUnderLoad({ service }, async () => {
      // The loss is measured against the last call that the snapshot contains, so it must contain one.
      await until(
        () => readCounts(redis.port),
        (counts) => sum(counts) > 0,
      );
      // Later hits exist only in memory.
      await withRedis(redis.port, (client) => client.save());
      const saved = sum(await readCounts(redis.port));
      await waitOnePhase();
      await until(
        () => readCounts(redis.port),
        (counts) => sum(counts) > saved,
      );
      await redis.kill();
      await waitOnePhase();
      await redis.start();
      await waitForRecovery(service);
    });
    expectGuarantees(result, { row: 'SIGKILL, back from an old snapshot' });
    const sent = countAnswersByUser(result.report, () => true);
    const counted = await readCounts(redis.port);
    expect(counted.filter((count, user) => count > (sent[user] as number))).toEqual([]);
    const missing = sum(sent) - sum(counted);
    expect(missing).toBeGreaterThan(0);
    expect(result.monitor.last.sum('weir_redis_lost_hits_total')).toBe(missing);
    expectAccountedFor(result);
  },
  PROFILE.testMsMax,
);

test(
  'lets no user exceed the limit while Redis is down',
  async () => {
    const limit = 2;
    const shop = `
domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: ${limit} } }
`;
    await using redis = await startRedis();
    await using service = await startShop({ redisPort: redis.port, files: { 'shop.yaml': shop } });
    const result = await runUnderLoad({ service, neverRecovers: true }, async () => {
      await redis.kill();
      await waitOnePhase();
      await waitOnePhase();
    });
    const admitted = countAnswersByUser(result.report, ({ outcome }) => outcome === 'OK');
    expect(Object.keys(result.report.summary().outcomes).toSorted()).toEqual(['OK', 'OVER_LIMIT']);
    expect(new Set(admitted)).toEqual(new Set([limit]));
  },
  PROFILE.testMsMax,
);

const MODES = ['local', 'open', 'closed', 'error'] as const;

function getMode(user: number): (typeof MODES)[number] {
  return MODES[user % MODES.length] as (typeof MODES)[number];
}

test(
  "applies each rule's failure mode",
  async () => {
    const file = (mode: string): [string, string] => [
      `${mode}.yaml`,
      `
domain: ${mode}
on_store_failure: ${mode}
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 4000000000 } }
`,
    ];
    await using redis = await startRedis();
    const files = Object.fromEntries(MODES.map(file));
    await using service = await startShop({ redisPort: redis.port, files });
    const buildRequest = (user: number) => userRequest(user, getMode(user));
    let killedMs = 0;
    const { report } = await runUnderLoad(
      { service, buildRequest, neverRecovers: true },
      async () => {
        await redis.kill();
        killedMs = performance.now();
        await waitOnePhase();
      },
    );
    const seen = { local: new Set(), open: new Set(), closed: new Set(), error: new Set() };
    for (const { call, sentMs, outcome, degraded } of listAnswers(report)) {
      const user = getUser(call);
      if (user === null) continue;
      const isPlain = outcome === 'OK' && degraded === null;
      if (isPlain) expect(sentMs).toBeLessThan(killedMs);
      else seen[getMode(user)].add(outcome);
    }
    expect(seen).toEqual({
      local: new Set(['OK']),
      open: new Set(['OK']),
      closed: new Set(['OVER_LIMIT']),
      error: new Set(['status 14']),
    });
  },
  PROFILE.testMsMax,
);
