/** One call per cluster node: the probe, moved slots, lost replies and lost data. */
// @module-tag slow
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Unit } from '../../../../src/core/rules/unit.ts';
import { createConcurrencyWindow } from '../../../../src/core/rules/window.ts';
import { findObstacle } from '../../../../src/counters/redis/cluster/node-calls.ts';
import type { ChargeGroup } from '../../../../src/limiter/counter-store.ts';
import {
  allOrNothingGroup,
  charge,
  createMeter,
  group,
  readGroup,
  readings,
  sendCharge,
  sendGroups,
  type TestCharge,
} from '../../../contract/charges.ts';
import { RedisFaultProxy } from '../../../faults/redis-fault-proxy.ts';
import { startAdminReplica } from '../../../support/admin-replica.ts';
import { until } from '../../../support/child.ts';
import { describeWithRedis } from '../../../support/programs.ts';
import {
  type ClusterFixture,
  startClusterFixture,
} from '../../../support/redis/cluster-fixture.ts';
import type { RedisNode } from '../../../support/redis/redis-node.ts';
import { waitForOutcome } from '../fixture.ts';
import { type StoreFixture, startStore, startStoreInMode } from './fixture.ts';

const YEARLY = { unit: Unit.YEAR } as const;
/** The counters of each test have their own prefix. */
let prefixCount = 0;

/** A store with one call per node, and the names of counters on the cluster's first node. */
async function startScene(servers: ClusterFixture) {
  prefixCount += 1;
  const keyPrefix = `t${prefixCount}:`;
  const timeouts = { timeoutMs: 60_000, silenceMaxMs: 60_000 };
  const fixture = await startStoreInMode(servers, 'node', { keyPrefix, ...timeouts });
  const { cluster } = fixture;
  const [from, to] = servers.nodes() as [RedisNode, RedisNode];
  const getBin = (key: string) => cluster.bins.getBin(charge({ key }));
  const ownBin = await findOwnBin(fixture, servers, from);
  const node = cluster.getOwner(ownBin);
  const anchor = node?.nodeCalls.route?.bin as number;
  const candidates = Array.from({ length: 100 }, (_, number) => `${keyPrefix}k${number}`);
  const onNode = candidates.filter(
    (key) => cluster.getOwner(getBin(key)) === node && getBin(key) > anchor + 20,
  );
  const keys = [...new Map(onNode.map((key) => [getBin(key), key])).values()];
  return {
    ...fixture,
    from,
    to,
    keys: keys as [string, string, string],
    anchor,
    getBin,
    getSlot: (bin: number) => cluster.bins.slots[bin] as number,
    getRedisKey: (key: string) => `${keyPrefix}{b${getBin(key)}}${key.slice(keyPrefix.length)}`,
    countCalls: () => cluster.nodes().reduce((sum, { store }) => sum + store.calls, 0),
  };
}

async function findOwnBin(
  { cluster }: StoreFixture,
  servers: ClusterFixture,
  node: RedisNode,
): Promise<number> {
  for (const [bin, slot] of cluster.bins.slots.entries())
    if ((await servers.findOwner(slot)) === node) return bin;
  throw new Error('the node has no bin');
}

function yearly(key: string): ChargeGroup {
  return group({ key, ...YEARLY });
}

/** Makes the first node announce a proxy as its address, so that the test can lose a reply. */
async function startProxy(servers: ClusterFixture): Promise<RedisFaultProxy> {
  const [node] = servers.nodes() as [RedisNode];
  const proxy = await RedisFaultProxy.to(node.port);
  await node.call('CONFIG', 'SET', 'cluster-announce-port', proxy.port);
  for (const server of servers.nodes()) {
    await until(
      () => server.text('CLUSTER', 'NODES'),
      (text) => text.includes(`:${proxy.port}@`),
    );
  }
  return proxy;
}

const SLIDING = { window: createMeter('sliding_window', 10, Unit.YEAR) };
const SCRIPTS: [string, Omit<TestCharge, 'key'>][] = [
  ['a fixed window', YEARLY],
  ['a sliding window', SLIDING],
];

function testNodeCalls(program: string): void {
  let servers: ClusterFixture;
  let proxy: RedisFaultProxy;
  beforeAll(async () => {
    servers = await startClusterFixture({ program, primaries: 2, hasReplicas: false });
    proxy = await startProxy(servers);
  });
  afterAll(async () => {
    await proxy[Symbol.asyncDispose]();
    await servers[Symbol.asyncDispose]();
  });

  test('charges every algorithm in one call, under the hash tag of each counter', async () => {
    await using scene = await startScene(servers);
    const [a, b, c] = scene.keys;
    const slot = { key: c, window: createConcurrencyWindow(600_000, 9), limit: 9 };
    const groups = [group({ key: a, ...YEARLY }, { key: b, ...SLIDING }), allOrNothingGroup(slot)];
    expect(readings(await sendGroups(scene.cluster, groups))).toEqual([['0>1', '0>1'], ['0>1']]);
    expect(await sendCharge(scene.cluster, { key: a, ...YEARLY })).toBe('1>2');
    expect(scene.countCalls()).toBe(2);
    const stored = (await scene.from.call('KEYS', `t${prefixCount}:*k*`)) as string[];
    expect(stored.toSorted()).toEqual([a, b, c].map(scene.getRedisKey).toSorted());
  });

  test.each(SCRIPTS)('resends only the counter whose slot has moved: %s', async (_, limit) => {
    await using scene = await startScene(servers);
    const [moved, stayed] = scene.keys;
    const chargeBoth = () =>
      readGroup(scene.cluster, group({ key: moved, ...limit }, { key: stayed, ...limit }));
    expect(await chargeBoth()).toEqual(['0>1', '0>1']);
    const seen: string[][] = [];
    const onStep = async () => void seen.push(await chargeBoth());
    await servers.reshard([scene.getSlot(scene.getBin(moved))], { ...scene, onStep });
    seen.push(await chargeBoth());
    expect(seen).toEqual(seen.map((__, index) => Array(2).fill(`${index + 1}>${index + 2}`)));
    // On a busy machine, a query for the cluster's layout can time out.
    const errors = scene.events.filter(
      ({ kind, command }) => kind === 'error' && command !== 'connect',
    );
    expect(errors).toEqual([]);
  });

  test('takes another anchor when the slot of the anchor migrates', async () => {
    await using scene = await startScene(servers);
    const [key] = scene.keys;
    const owner = scene.cluster.getOwner(scene.getBin(key));
    const seen = [await sendCharge(scene.cluster, { key, ...YEARLY })];
    const onStep = async () => void seen.push(await sendCharge(scene.cluster, { key, ...YEARLY }));
    await servers.reshard([scene.getSlot(scene.anchor)], { ...scene, onStep });
    expect(seen).toEqual(seen.map((_, index) => `${index}>${index + 1}`));
    expect(owner?.nodeCalls.route?.bin).toBeGreaterThan(scene.anchor);
    // The redirection was about the anchor, so the counter keeps its owner.
    expect(scene.cluster.getOwner(scene.getBin(key))).toBe(owner);
    expect(scene.cluster.redirections).toEqual({ moved: 0, ask: 0, 'try-again': 0 });
  });

  test.each([
    ['call', 'not-applied'],
    ['reply', 'applied'],
  ] as const)('resolves a lost %s as %s after the anchor has moved', async (loss, outcome) => {
    await using scene = await startScene(servers);
    const [key] = scene.keys;
    await sendGroups(scene.cluster, [yearly(key)]);
    const lost = yearly(key);
    proxy.loseNext(loss);
    const sent = sendGroups(scene.cluster, [lost]);
    // The node stays unreachable, so only the new owner of the anchor can report the outcome.
    scene.cluster.getOwner(scene.anchor)?.store.onHealth(() => proxy.cut());
    await sent;
    await servers.reshard([scene.getSlot(scene.anchor)], scene);
    try {
      expect(await waitForOutcome([lost])).toBe(outcome);
    } finally {
      proxy.restore();
    }
  });

  test.each(SCRIPTS)(
    'reports a lost call that skipped a counter as unknown: %s',
    async (_, limit) => {
      await using scene = await startScene(servers);
      const [moved, stayed] = scene.keys;
      await sendCharge(scene.cluster, { key: stayed, ...limit });
      const onStep = async ({ phase }: { phase: string }) => {
        if (phase !== 'marked') return;
        proxy.loseNext('reply');
        const lost = [group({ key: stayed, ...limit }), group({ key: moved, ...limit })];
        await sendGroups(scene.cluster, lost);
        for (const sent of lost) expect(await waitForOutcome([sent])).toBe('unknown');
      };
      await servers.reshard([scene.getSlot(scene.getBin(moved))], { ...scene, onStep });
    },
  );

  test('detects without traffic that a call for one bin was lost', async () => {
    await using scene = await startScene(servers);
    const [key] = scene.keys;
    const chargeWithId = (requestId: string, hits: number) =>
      sendGroups(scene.cluster, [{ ...group({ key, hits, ...YEARLY }), requestId }]);
    await chargeWithId('a', 1);
    const [sequenceKey] = (await scene.from.call('KEYS', `t${prefixCount}:*sequence*`)) as [string];
    const replicated = await scene.from.text('GET', sequenceKey);
    await chargeWithId('b', 5);
    await scene.from.call('SET', sequenceKey, replicated);
    proxy.cut();
    proxy.restore();
    await expect.poll(() => scene.cluster.lost.lostHits).toBe(5);
  });
}

describeWithRedis('redis', 'node calls', testNodeCalls);
describeWithRedis('redis8', 'node calls', testNodeCalls);
describeWithRedis('valkey', 'node calls', testNodeCalls);

describe('the probe', () => {
  const INFO = 'redis_version:7.2.4\r\n';
  const REFUSAL = 'ERR Script attempted to access a non local key in a cluster node';

  test.each([
    ['a cluster node', [INFO, '', REFUSAL], null],
    ['Valkey 9.0.0', [`${INFO}valkey_version:9.0.0\r\n`, '', REFUSAL], 'unsafeVersion'],
    ['Valkey 9.0.1', [`${INFO}valkey_version:9.0.1\r\n`, '', REFUSAL], 'unsafeVersion'],
    ['Valkey 9.0.10', [`${INFO}valkey_version:9.0.10\r\n`, '', REFUSAL], null],
    ['a server that hides its version', ['', '', REFUSAL], 'unknownVersion'],
    ['a proxy, which reads any key', [INFO, '', ''], 'foreignKeys'],
    ['Dragonfly', [INFO, 'ERR script tried accessing undeclared key', 'ERR'], 'undeclaredKeys'],
    ['a malformed reply', 'OK', 'unprobed'],
  ])('of %s', (_, reply, obstacle) => expect(findObstacle(reply)).toBe(obstacle));

  test('keeps one call per bin with one primary, which a serverless endpoint looks like', async () => {
    await using servers = await startClusterFixture({ primaries: 1, hasReplicas: false });
    await using fixture = await startStore(servers);
    expect(fixture.cluster.calls).toEqual({
      mode: 'bin',
      reason: 'the cluster has only one primary',
    });
    await sendGroups(fixture.cluster, [group({ key: 'a' }, { key: 'b' })]);
    expect(fixture.cluster.nodes()[0]?.store.calls).toBe(2);
  });

  test('appears in weir status, as does the setting that disables it', async () => {
    const servers = await startClusterFixture({ primaries: 2, hasReplicas: false });
    onTestFinished(() => servers[Symbol.asyncDispose]());
    const start = (REDIS_CLUSTER_CALL_PER_NODE: string) =>
      startAdminReplica({
        files: { 'shop.yaml': 'domain: shop' },
        redisPort: servers.nodes()[0]?.port,
        env: { REDIS_TYPE: 'CLUSTER', REDIS_CLUSTER_CALL_PER_NODE },
      });
    const [replica] = await Promise.all([start('true'), start('false')]);
    const readModes = async () =>
      (await replica.weir('status'))
        .map(String)
        .filter((line) => line.startsWith('Redis Cluster'))
        .toSorted();
    await expect
      .poll(readModes)
      .toEqual([
        'Redis Cluster (1 Weir replica): one call per bin, because REDIS_CLUSTER_CALL_PER_NODE is false',
        'Redis Cluster (1 Weir replica): one call per node',
      ]);
  });

  test('is repeated on a new connection', async () => {
    await using servers = await startClusterFixture({ primaries: 2, hasReplicas: false });
    await using fixture = await startStoreInMode(servers, 'node');
    const [node] = servers.nodes() as [RedisNode];
    await node.call('ACL', 'SETUSER', 'default', '-info');
    await node.call('CLIENT', 'KILL', 'TYPE', 'normal');
    const calls = await until(
      () => fixture.cluster.calls,
      (current) => current?.reason === 'the INFO command is not permitted',
    );
    expect(calls?.mode).toBe('mixed');
  });
});
