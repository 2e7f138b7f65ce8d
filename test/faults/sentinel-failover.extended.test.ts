/**
 * Fails over a Sentinel primary under load: planned, after a kill and after a freeze.
 * A cheaper test is test/counters/redis/sentinel/sentinel.test.ts.
 */
import { test } from 'vitest';
import {
  SENTINEL_PRIMARY,
  type SentinelFixture,
  startSentinelFixture,
} from '../support/redis/sentinel-fixture.ts';
import { expectCleanFailover, expectGuarantees } from './guarantees.ts';
import {
  measureRecoveryMs,
  readCounts,
  runUnderLoad,
  startShop,
  waitForRecovery,
} from './harness.ts';
import { PROFILE } from './profile.ts';

const PLANNED = 'a planned failover';

const causes: [string, (fixture: SentinelFixture) => unknown][] = [
  [PLANNED, (fixture) => fixture.failover()],
  ['a killed primary', (fixture) => fixture.killPrimary()],
  ['a frozen primary', (fixture) => fixture.freezePrimary()],
];

test.each(causes)(
  'recovers within a second of promotion after %s and accounts for every hit',
  async (name, cause) => {
    await using fixture = await startSentinelFixture();
    // A stall of the machine must not start a failover before the planned one.
    if (name === PLANNED) await fixture.tolerateDelays();
    await using service = await startShop({
      redisPort: 0,
      env: {
        REDIS_TYPE: 'SENTINEL',
        REDIS_URL: `${SENTINEL_PRIMARY},${fixture.sentinelAddresses()}`,
      },
    });
    let [causedMs, promotedMs] = [0, 0];
    const result = await runUnderLoad({ service }, async () => {
      causedMs = performance.now();
      const promoted = fixture.waitForPromotion();
      await cause(fixture);
      promotedMs = (await promoted).atMs;
      await waitForRecovery(service);
      fixture.thaw();
      await fixture.waitForAgreement();
      await waitForRecovery(service);
    });
    // Recovery counts from the promotion, because the old primary keeps replying during a planned failover.
    const recovery = measureRecoveryMs(result.report, causedMs, promotedMs);
    expectGuarantees(result, { row: `Sentinel, ${name}`, recoveryMs: recovery });
    const counted = await readCounts((await fixture.waitForAgreement()).port);
    // On a busy machine, Sentinels may time out and promote a second replica, which loses more hits.
    const untilMs = listPromotions(fixture).length === 1 ? promotedMs : Infinity;
    const leftMs = name === PLANNED ? findMoveMs(service.child.output) : undefined;
    expectCleanFailover(result, { counted, causedMs, untilMs, leftMs });
  },
  PROFILE.testMsMax,
);

/** Returns when the service first logged a move to another primary. */
function findMoveMs(log: string): number | undefined {
  const time = /^time="([^"]+)".*the primary is now/m.exec(log)?.[1];
  return time === undefined ? undefined : Date.parse(time) - performance.timeOrigin;
}

/** Returns the promotion lines from the Sentinels' logs. */
function listPromotions(fixture: SentinelFixture): string[] {
  return fixture.sentinels.flatMap(({ log }) =>
    log.split('\n').filter((line) => line.includes('+promoted-slave')),
  );
}
