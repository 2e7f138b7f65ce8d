/** Tests a service that starts without Redis, and callers whose deadline is shorter than REDIS_TIMEOUT. */
import { expect, test } from 'vitest';
import { until } from '../support/child.ts';
import { freePort } from '../support/free-ports.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { startService } from '../support/service.ts';
import { expectTiming } from '../support/timing.ts';
import { expectAccountedFor, expectAllCounted, expectGuarantees } from './guarantees.ts';
import {
  buildShopOptions,
  countAnswersByUser,
  measureRecoveryMs,
  readCounts,
  runUnderLoad,
  spawnShop,
  startShop,
  waitForDegraded,
  waitForPing,
  waitForRecovery,
  waitOnePhase,
} from './harness.ts';
import { computeLateShares } from './late-shares.ts';
import { PROFILE } from './profile.ts';
import { RestartableRedis } from './restartable-redis.ts';

test(
  'serves without Redis and replays every hit once Redis starts',
  async () => {
    await using redis = await RestartableRedis.create();
    await using service = await startService(buildShopOptions({ redisPort: redis.port }));
    let [startedMs, availableMs] = [0, 0];
    const result = await runUnderLoad({ service }, async () => {
      startedMs = performance.now();
      availableMs = await redis.start();
      await waitForRecovery(service);
    });
    const recovery = measureRecoveryMs(result.report, startedMs, availableMs);
    expectGuarantees(result, { row: 'started without Redis', recoveryMs: recovery });
    expectAllCounted(result, await readCounts(redis.port));
    expectAccountedFor(result);
  },
  PROFILE.testMsMax,
);

/** Responding exactly at the deadline would make 1 in 6 responses late. */
const LATE_SHARE_MAX = 0.05;
/** The time Weir reserves for delivering a response. Slower control calls are attributed to the machine. */
const RESPONSE_MS = 2;

test(
  "meets a caller's deadline that is shorter than REDIS_TIMEOUT",
  async () => {
    const callerMs = 4 * PROFILE.deadlineMs;
    await using redis = await startRedis();
    await using service = await startShop({
      redisPort: redis.port,
      env: { REDIS_TIMEOUT: '20s' },
    });
    const result = await runUnderLoad({ service, callerMs }, async () => {
      redis.freeze();
      await waitOnePhase();
      await waitForDegraded(service, 'timeout');
      redis.thaw();
      await waitForPing(redis.port);
      await waitForRecovery(service);
    });
    // A call delayed past its deadline is reset, because its caller has left.
    const outcomes = ['OK', 'reset'];
    expectGuarantees(result, {
      row: 'grpc-timeout before REDIS_TIMEOUT',
      deadlineMs: callerMs,
      outcomes,
    });
    const { OK = 0, reset = 0 } = result.report.summary().outcomes;
    const { controls } = computeLateShares(result.report, callerMs, RESPONSE_MS);
    expectTiming(() => expect(reset).toBeLessThan((LATE_SHARE_MAX + 2 * controls) * OK));
    expect(result.report.summary().degraded['timeout']).toBeGreaterThan(0);
    expect(
      Math.max(...countAnswersByUser(result.report, ({ degraded }) => degraded !== null)),
    ).toBeGreaterThan(0);
    expectAllCounted(result, await readCounts(redis.port));
    expectAccountedFor(result);
  },
  PROFILE.testMsMax,
);

test('is unhealthy until connected when REDIS_HEALTH_CHECK_ACTIVE_CONNECTION is set', async () => {
  const port = await freePort();
  const env = { REDIS_HEALTH_CHECK_ACTIVE_CONNECTION: 'true' };
  await using service = await spawnShop({ redisPort: port, env });
  const health = async (): Promise<number> =>
    (await fetch(`http://127.0.0.1:${service.ports.http}/healthcheck`)).status;
  expect(await health()).toBe(500);
  await using _ = await startRedis({ port });
  await until(health, (status) => status === 200);
});
