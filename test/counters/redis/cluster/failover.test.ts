/** Fails a primary under load, and checks which charges are degraded and what is counted afterward. */
import { expect, test } from 'vitest';
import { buildGroup, charge } from '../../../contract/charges.ts';
import { pause, until } from '../../../support/child.ts';
import { type ClusterRig, startClusterRig } from '../../../support/redis/cluster-rig.ts';
import type { RedisNode } from '../../../support/redis/redis-node.ts';
import { expectFasterThan } from '../../../support/timing.ts';
import { Load, readCounts, sumCounts } from './load.ts';
import { type StoreRig, startStore } from './rig.ts';

/** The documented recovery time, plus a margin for a busy machine. */
const AFTER_PROMOTION_MS_MAX = 2000;

const FAULTS: [string, (servers: ClusterRig, node: RedisNode) => Promise<void> | void][] = [
  ['killed', (servers, node) => servers.killPrimary(node)],
  ['frozen', (servers, node) => servers.freezePrimary(node)],
  ['demoted by a planned failover', (servers, node) => servers.failover(servers.getPartner(node))],
];

function startLoad(rig: StoreRig, keys: readonly string[]): Load {
  return new Load(rig.guard, (number) => {
    const key = keys[number % keys.length] as string;
    return buildGroup([charge({ key, limit: 1e9, failureMode: 'local' })]);
  });
}

test.each(FAULTS)('keeps counting after a primary is %s', async (_, fault) => {
  await using servers = await startClusterRig();
  await using rig = await startStore(servers, { timeoutMs: 500, silenceMaxMs: 1000 });
  const [node] = (await servers.primaries()) as [RedisNode];
  const keys = Array.from({ length: 300 }, (__, number) => `key:${number}`);
  const isOnNode = (key: string) =>
    rig.cluster.getOwner(rig.cluster.bins.getBin(charge({ key })))?.address === node.address;
  const affected = startLoad(rig, keys.filter(isOnNode));
  const unaffected = startLoad(
    rig,
    keys.filter((key) => !isOnNode(key)),
  );
  await pause(300);
  const promoted = servers.waitForPromotion(node);
  await fault(servers, node);
  const { node: successor, atMs } = await promoted;
  const isAfter = ({ isFromRedis, atMs: respondedAtMs, tookMs }: Load['responses'][number]) =>
    isFromRedis && respondedAtMs - tookMs > atMs;
  const first = await until(
    () => affected.responses.find(isAfter),
    (value) => value !== undefined,
  );
  expectFasterThan((first?.atMs ?? Infinity) - atMs, AFTER_PROMOTION_MS_MAX);
  // The old primary resumes with calls that have already timed out.
  servers.thaw();
  await pause(1000);
  await Promise.all([affected.stop(), unaffected.stop()]);
  await until(
    () => rig.guard.replay.entries,
    (value) => value === 0,
  );
  const addresses = rig.cluster.nodes().map(({ address }) => address);
  expect(addresses).toContain(successor.address);
  expect(addresses).not.toContain(node.address);
  // Counters on other nodes are unaffected, apart from timeouts on a busy machine.
  expect([...unaffected.reasons.keys()].filter((reason) => reason !== 'timeout')).toEqual([]);
  for (const load of [affected, unaffected]) {
    const counts = await until(
      () => readCounts(rig.guard, load.requested.keys()),
      (value) => !Number.isNaN(sumCounts(value)),
    );
    for (const [key, requestedHits] of load.requested)
      expect(counts.get(key)).toBeLessThanOrEqual(requestedHits);
    // Only hits that Redis acknowledged but had not replicated are lost.
    const lost = sumCounts(load.requested) - sumCounts(counts) - rig.guard.replay.unknownHits;
    expect(lost).toBeLessThan(sumCounts(load.requested) / 20);
  }
});
