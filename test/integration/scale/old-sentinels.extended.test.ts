/** Repeats the dead replicas of sentinel-view.test.ts with real Sentinels. */
import { expect, test } from 'vitest';
import { REPLICAS_MAX } from '../../../src/counters/redis/sentinel/sentinel-view.ts';
import {
  SENTINEL_PRIMARY,
  type SentinelFixture,
  startSentinelFixture,
} from '../../support/redis/sentinel-fixture.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { pause } from '../../support/waiting.ts';
import { readBill, SHOP } from './shop.ts';

const HITS = 400;
const HITS_PER_SECOND = 50;
/** A Sentinel's order is random, and suits the test in over a third of the starts. */
const STARTS_MAX = 30;

/** Starts Sentinels until the one that leads the failover lists only dead replicas first. */
async function startOldSentinels(): Promise<SentinelFixture> {
  for (let start = 0; start < STARTS_MAX; start += 1) {
    const fixture = await startSentinelFixture({ deadReplicas: 40 });
    const replicas = await fixture.sentinels[0]?.call('SENTINEL', 'REPLICAS', SENTINEL_PRIMARY);
    const listedFirst = (replicas as string[][]).slice(0, REPLICAS_MAX).flat();
    if (!fixture.nodes.some(({ address }) => listedFirst.includes(address))) return fixture;
    await fixture[Symbol.asyncDispose]();
  }
  throw new Error('the Sentinel always listed a live replica first');
}

test('a planned failover loses less than a second of hits if the Sentinels remember 40 dead replicas', async () => {
  await using fixture = await startOldSentinels();
  const env = {
    REDIS_TYPE: 'SENTINEL',
    REDIS_URL: `${SENTINEL_PRIMARY},${fixture.sentinelAddresses()}`,
  };
  const replica = await startReplica(SHOP, { env });

  for (let sent = 0; sent < HITS; sent += 1) {
    if (sent === 25) await fixture.failover();
    expect(await replica.allowed('customer=acme', 1)).toBe(1);
    await pause(1000 / HITS_PER_SECOND);
  }
  await fixture.waitForPromotion();
  await fixture.waitForAgreement();

  const reader = await startReplica(SHOP, { env });
  const [counted = 0] = await reader.counts('customer=acme');
  expect(HITS - counted).toBeLessThan(HITS_PER_SECOND);
  expect(HITS - (await readBill(reader, 'customer=acme'))).toBeLessThan(HITS_PER_SECOND);
});
