/**
 * Tests a slow, stalled or resetting network between Weir and a healthy Redis.
 * Cheaper tests are test/counters/redis/redis-faults.test.ts and test/faults/lost-calls.test.ts.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { pause } from '../support/child.ts';
import { describeWithToxiproxy } from '../support/programs.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { startToxiproxy, type ToxicProxy, type Toxiproxy } from '../support/servers/toxiproxy.ts';
import { expectTiming } from '../support/timing.ts';
import { expectAccountedFor, expectAllCounted, expectGuarantees } from './guarantees.ts';
import {
  countAnswersByUser,
  measureRecoveryMs,
  readCounts,
  runUnderLoad,
  startShop,
  sum,
  waitForDegraded,
  waitForRecovery,
  waitOnePhase,
} from './harness.ts';
import { computeLateShares } from './late-shares.ts';
import { PROFILE } from './profile.ts';

/** Enough for a handshake and some replies. */
const BYTES_UNTIL_CUT = 3_001;
const STORM_EVERY_MS = 50;
/**
 * The longest Redis latency that must cause no timeout, as a share of the deadline. A request waits up to a fifth of
 * the deadline for the next call (calls-in-flight.ts), timers lose 1.5 ms, and 2.5 ms are left for Redis, the proxy and
 * jitter. The breaker opens at 80% in any case.
 */
const LATENCY_SHARE_MAX = Math.min(0.6, 0.8 - 4 / PROFILE.deadlineMs);

interface Row {
  readonly name: string;
  readonly cause: (link: ToxicProxy) => Promise<void>;
  /** Reasons that the degraded responses must include. */
  readonly reasons: readonly string[];
}

const rows: Row[] = [
  {
    name: 'replies later than the deadline',
    cause: (link) => link.addLatency(3 * PROFILE.deadlineMs),
    reasons: ['timeout', 'breaker'],
  },
  {
    name: 'a connection that drops all data',
    cause: (link) => link.timeout(),
    reasons: ['timeout', 'breaker'],
  },
  {
    name: 'connections cut repeatedly in mid-reply',
    cause: (link) => link.limitBytesThenCut(BYTES_UNTIL_CUT),
    reasons: ['unavailable'],
  },
  {
    name: 'a connection whose next reply is lost in a reset',
    cause: (link) => link.resetPeer(0),
    reasons: ['unavailable'],
  },
];

describeWithToxiproxy('network faults', () => {
  let toxiproxy: Toxiproxy;
  beforeAll(async () => {
    toxiproxy = await startToxiproxy();
  });
  afterAll(async () => {
    await toxiproxy[Symbol.asyncDispose]();
  });

  test.each(rows)(
    '$name: responds in time and counts each hit once',
    async ({ name, cause, reasons }) => {
      await using redis = await startRedis();
      const link = await toxiproxy.proxy(redis.port, { endsByReset: true });
      await using service = await startShop({ redisPort: link.port });
      let [causedMs, clearedMs] = [0, 0];
      const result = await runUnderLoad({ service }, async () => {
        causedMs = performance.now();
        await cause(link);
        await waitOnePhase();
        await waitForDegraded(service, ...reasons);
        await link.clear();
        clearedMs = performance.now();
        await waitForRecovery(service);
      });
      const recovery = measureRecoveryMs(result.report, causedMs, clearedMs);
      expectGuarantees(result, { row: name, recoveryMs: recovery });
      expect(Object.keys(result.report.summary().degraded)).toEqual(
        expect.arrayContaining([...reasons]),
      );
      expectAllCounted(result, await readCounts(redis.port));
      expectAccountedFor(result);
    },
    PROFILE.testMsMax,
  );

  test.each([0.3, LATENCY_SHARE_MAX])(
    'uses Redis replies that take %f of the deadline',
    async (share) => {
      await using redis = await startRedis();
      const link = await toxiproxy.proxy(redis.port);
      await using service = await startShop({ redisPort: link.port });
      const result = await runUnderLoad({ service }, async () => {
        await link.addLatency(share * PROFILE.deadlineMs);
        await waitOnePhase();
        await waitOnePhase();
      });
      expectGuarantees(result, { row: `latency of ${share} of the deadline` });
      const degraded = sum(countAnswersByUser(result.report, (answer) => answer.degraded !== null));
      const { overMs, shareMax } = PROFILE.late[0] as { overMs: number; shareMax: number };
      const { controls } = computeLateShares(result.report, PROFILE.deadlineMs, overMs);
      expectTiming(() =>
        expect(degraded / result.report.due).toBeLessThanOrEqual(shareMax + 2 * controls),
      );
      expectAllCounted(result, await readCounts(redis.port));
    },
    PROFILE.testMsMax,
  );

  test(
    'neither charges twice nor mismatches replies during repeated resets',
    async () => {
      await using redis = await startRedis();
      const link = await toxiproxy.proxy(redis.port, { endsByReset: true });
      await using service = await startShop({ redisPort: link.port });
      const result = await runUnderLoad({ service }, async () => {
        const endMs = performance.now() + 2 * PROFILE.phaseMs;
        while (performance.now() < endMs) {
          await link.resetPeer(0);
          await link.clear();
          await pause(STORM_EVERY_MS);
        }
        await waitForRecovery(service);
      });
      expectGuarantees(result, { row: 'a reset every 50 ms' });
      expectAllCounted(result, await readCounts(redis.port));
      expectAccountedFor(result);
    },
    PROFILE.testMsMax,
  );
});
