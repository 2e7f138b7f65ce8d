/** Fails over one of three Redis Cluster shards under load. The other two must be unaffected. */
import { expect, test } from 'vitest';
import { until } from '../support/child.ts';
import { type ClusterRig, startClusterRig } from '../support/redis/cluster-rig.ts';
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

const causes: [string, (rig: ClusterRig, primary: RedisNode) => unknown][] = [
  ['a planned failover', (rig, primary) => rig.failover(rig.getPartner(primary))],
  ['a killed primary', (rig, primary) => rig.killPrimary(primary)],
  ['a frozen primary', (rig, primary) => rig.freezePrimary(primary)],
];

test.each(causes)(
  'recovers within a second of promotion after %s, without affecting other shards',
  async (name, cause) => {
    await using rig = await startClusterRig();
    const primary = rig.nodes()[0] as RedisNode;
    const addresses = rig.nodes().map(({ address }) => address);
    await using service = await startShop({
      redisPort: 0,
      env: { REDIS_TYPE: 'CLUSTER', REDIS_URL: addresses.join(',') },
    });
    let [causedMs, promotedMs] = [0, 0];
    let primaryCounts: number[] = [];
    const result = await runUnderLoad({ service }, async () => {
      // The counts show which users the primary owns, so every user needs one first.
      await until(
        async () => readClusterCounts(await rig.primaries()),
        (counts) => !counts.includes(0),
      );
      primaryCounts = await readCounts(primary.port);
      causedMs = performance.now();
      const promoted = rig.waitForPromotion(primary);
      await cause(rig, primary);
      promotedMs = (await promoted).atMs;
      await waitForRecovery(service);
      rig.thaw();
      await waitForRecovery(service);
    });
    const isAffected = (user: number): boolean => (primaryCounts[user] as number) > 0;
    const recovery = measureRecoveryMs(result.report, causedMs, promotedMs, isAffected);
    expectGuarantees(result, { row: `Cluster, ${name}`, recoveryMs: recovery });
    const counted = await readClusterCounts(await rig.primaries());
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
