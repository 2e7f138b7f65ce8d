/** Fails over a Sentinel primary under load: planned, after a kill and after a freeze. */
import { test } from 'vitest';
import {
  SENTINEL_PRIMARY,
  type SentinelRig,
  startSentinelRig,
} from '../support/redis/sentinel-rig.ts';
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

const causes: [string, (rig: SentinelRig) => unknown][] = [
  [PLANNED, (rig) => rig.failover()],
  ['a killed primary', (rig) => rig.killPrimary()],
  ['a frozen primary', (rig) => rig.freezePrimary()],
];

test.each(causes)(
  'recovers within a second of promotion after %s and accounts for every hit',
  async (name, cause) => {
    await using rig = await startSentinelRig();
    // A stall of the machine must not start a failover before the planned one.
    if (name === PLANNED) await rig.tolerateDelays();
    await using service = await startShop({
      redisPort: 0,
      env: { REDIS_TYPE: 'SENTINEL', REDIS_URL: `${SENTINEL_PRIMARY},${rig.sentinelAddresses()}` },
    });
    let [causedMs, promotedMs] = [0, 0];
    const result = await runUnderLoad({ service }, async () => {
      causedMs = performance.now();
      const promoted = rig.waitForPromotion();
      await cause(rig);
      promotedMs = (await promoted).atMs;
      await waitForRecovery(service);
      rig.thaw();
      await rig.waitForAgreement();
      await waitForRecovery(service);
    });
    // Recovery counts from the promotion, because the old primary keeps replying during a planned failover.
    const recovery = measureRecoveryMs(result.report, causedMs, promotedMs);
    expectGuarantees(result, { row: `Sentinel, ${name}`, recoveryMs: recovery });
    const counted = await readCounts((await rig.waitForAgreement()).port);
    // On a busy machine, Sentinels may time out and promote a second replica, which loses more hits.
    const untilMs = listPromotions(rig).length === 1 ? promotedMs : Infinity;
    expectCleanFailover(result, { counted, causedMs, untilMs });
  },
  PROFILE.testMsMax,
);

/** Returns the promotion lines from the Sentinels' logs. */
function listPromotions(rig: SentinelRig): string[] {
  return rig.sentinels.flatMap(({ log }) =>
    log.split('\n').filter((line) => line.includes('+promoted-slave')),
  );
}
