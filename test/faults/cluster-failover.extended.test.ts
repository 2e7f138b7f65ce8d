/**
 * Fails over one of three Redis Cluster shards under load. The other two must be unaffected.
 * A cheaper test is test/counters/redis/cluster/cluster-store.test.ts.
 */
import { expect, test } from 'vitest';
import { until } from '../support/child.ts';
import { type ClusterFixture, startClusterFixture } from '../support/redis/cluster-fixture.ts';
import type { RedisNode } from '../support/redis/redis-node.ts';
import { expectCleanFailover, expectGuarantees } from './guarantees.ts';
import {
  getUser,
  listAnswers,
  measureRecoveryMs,
  readCounts,
  runUnderLoad,
  startShop,
  USERS,
  waitForRecovery,
} from './harness.ts';
import { PROFILE } from './profile.ts';

const causes: [string, (fixture: ClusterFixture, primary: RedisNode) => unknown][] = [
  ['a planned failover', (fixture, primary) => fixture.failover(fixture.getPartner(primary))],
  ['a killed primary', (fixture, primary) => fixture.killPrimary(primary)],
  ['a frozen primary', (fixture, primary) => fixture.freezePrimary(primary)],
];

test.each(causes)(
  'recovers within a second of promotion after %s, without affecting other shards',
  async (name, cause) => {
    await using fixture = await startClusterFixture();
    const primary = fixture.nodes()[0] as RedisNode;
    const addresses = fixture.nodes().map(({ address }) => address);
    await using service = await startShop({
      redisPort: 0,
      env: { REDIS_TYPE: 'CLUSTER', REDIS_URL: addresses.join(',') },
    });
    let [causedMs, promotedMs] = [0, 0];
    let primaryCounts: number[] = [];
    const result = await runUnderLoad({ service }, async () => {
      // The counts show which users the primary owns, so every user needs one first.
      await until(
        async () => readClusterCounts(await fixture.primaries()),
        (counts) => !counts.includes(0),
      );
      primaryCounts = await readCounts(primary.port);
      causedMs = performance.now();
      const promoted = fixture.waitForPromotion(primary);
      await cause(fixture, primary);
      promotedMs = (await promoted).atMs;
      await waitForRecovery(service);
      fixture.thaw();
      await waitForRecovery(service);
    });
    const isAffected = (user: number): boolean => (primaryCounts[user] as number) > 0;
    const recovery = measureRecoveryMs(result.report, causedMs, promotedMs, isAffected);
    expectGuarantees(result, { row: `Cluster, ${name}`, recoveryMs: recovery });
    const counted = await readClusterCounts(await fixture.primaries());
    expectCleanFailover(result, { counted, causedMs, untilMs: promotedMs });
    // A busy machine can cause timeouts, but no other connection may be lost.
    const affected = [...listAnswers(result.report)].filter(({ call, degraded }) => {
      const user = getUser(call);
      return user !== null && !isAffected(user) && degraded === 'unavailable';
    });
    expect(affected).toEqual([]);
  },
  PROFILE.testMsMax,
);

async function readClusterCounts(nodes: readonly RedisNode[]): Promise<number[]> {
  const counts = await Promise.all(nodes.map(({ port }) => readCounts(port)));
  return Array.from({ length: USERS }, (_, user) =>
    counts.reduce((total, nodeCounts) => total + (nodeCounts[user] as number), 0),
  );
}
