/** Migrates slots under load, and checks that no hit is lost or counted twice. */
// @module-tag slow
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type ChargeGroup, ChargePolicy } from '../../../../src/limiter/counter-store.ts';
import { buildGroup, charge, sendGroups } from '../../../contract/charges.ts';
import { pause, until } from '../../../support/child.ts';
import {
  type ClusterFixture,
  startClusterFixture,
} from '../../../support/redis/cluster-fixture.ts';
import type { RedisNode } from '../../../support/redis/redis-node.ts';
import { type StoreFixture, startStore } from './fixture.ts';
import { createMixedGroups, Load, readCounts, sumCounts } from './load.ts';

let servers: ClusterFixture;
beforeAll(async () => {
  servers = await startClusterFixture();
  await servers.tolerateDelays();
});
afterAll(() => servers[Symbol.asyncDispose]());

/** Returns `count` slots of bins that the node owns. */
function findSlots(node: RedisNode, { cluster }: StoreFixture, count: number): number[] {
  const ownedSlots = cluster.bins.slots.filter(
    (_, bin) => cluster.getOwner(bin)?.address === node.address,
  );
  return [...new Set(ownedSlots)].slice(0, count);
}

/** Returns `count` keys in these slots and `count` keys in other slots. */
function findKeys(
  { cluster }: StoreFixture,
  slots: readonly number[],
  count: number,
  name = 'key',
): string[] {
  const all = Array.from({ length: 20_000 }, (_, number) => `${name}:${number}`);
  const isInSlots = (key: string) =>
    slots.includes(cluster.bins.slots[cluster.bins.getBin(charge({ key }))] as number);
  return [
    ...all.filter(isInSlots).slice(0, count),
    ...all.filter((key) => !isInSlots(key)).slice(0, count),
  ];
}

test('counts every hit exactly once while slots migrate', async () => {
  await using fixture = await startStore(servers);
  const [from, to] = (await servers.primaries()) as [RedisNode, RedisNode];
  const slots = findSlots(from, fixture, 4);
  const keys = findKeys(fixture, slots, 60);
  const load = new Load(fixture.guard, createMixedGroups(keys));
  await load.waitForResponses(100);
  // A step cannot await responses, because requests may be waiting for the next step.
  const onStep = () => pause(20);
  await servers.reshard(slots, { from, to, onStep });
  await servers.reshard(slots, { from: to, to: from, onStep });
  await load.waitForResponses(50);
  await load.stop();
  expect([...load.reasons]).toEqual([]);
  expect(await readCounts(fixture.guard, load.requested.keys())).toEqual(load.requested);
  const { moved, ask: asking, 'try-again': tryAgain } = fixture.cluster.redirections;
  expect(Math.min(moved, asking, tryAgain)).toBeGreaterThan(0);
  expect(fixture.transitions).toEqual([]);
});

test('enforces a limit during a migration, and rejected requests consume no quota', async () => {
  await using fixture = await startStore(servers);
  const [from, to] = (await servers.primaries()) as [RedisNode, RedisNode];
  const slots = findSlots(from, fixture, 1);
  const spreadKeys = findKeys(fixture, slots, 20, 'whole');
  const limit = 40;
  let allowed = 0;
  // Some counters start at their limit on the old node. The others are created on the new node.
  const full = spreadKeys.filter((_, index) => index % 5 === 0);
  await sendGroups(fixture.guard, [
    buildGroup(full.map((key) => charge({ key, limit, hits: limit }))),
  ]);
  const makeGroup = (number: number) => {
    const charges = [0, 1, 2].map((index) =>
      charge({ key: spreadKeys[(number + index * 7) % spreadKeys.length] as string, limit }),
    );
    const requestId = number % 3 === 0 ? `whole${number}` : '';
    return buildGroup(charges, { policy: ChargePolicy.ALL_OR_NOTHING, requestId });
  };
  const countAllowed = ({ charges }: ChargeGroup) => {
    if (charges.every(({ after }) => after <= limit)) allowed += 1;
  };
  // Start the load during the migration, or a fast machine would reach every limit before it.
  let load: Load | null = null;
  const onStep = async () => {
    load ??= new Load(fixture.guard, makeGroup, countAllowed);
    await expect.poll(() => fixture.cluster.rollbacks.refundedHits).toBeGreaterThan(0);
    await pause(50);
  };
  await servers.reshard(slots, { from, to, onStep });
  const startedLoad = load as unknown as Load;
  await startedLoad.waitForResponses(100);
  await startedLoad.stop();
  expect([...startedLoad.reasons]).toEqual([]);
  // Refunds are sent after the response, so a read can overtake them.
  const counts = await until(
    () => readCounts(fixture.guard, spreadKeys),
    (current) => sumCounts(current) === 3 * allowed + full.length * limit,
  );
  expect(Math.max(...counts.values())).toBeLessThanOrEqual(limit);
  expect(fixture.cluster.rollbacks.lostHits).toBe(0);
});
