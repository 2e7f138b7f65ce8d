/** Tests the cluster store's startup, node failures and redirection limits. */
import { describe, expect, test } from 'vitest';
import { createConcurrencyWindow } from '../../../../src/core/rules/window.ts';
import type { ClusterOptions } from '../../../../src/counters/redis/cluster/cluster-options.ts';
import { RedisClusterStore } from '../../../../src/counters/redis/cluster/redis-cluster-store.ts';
import { type RedisEvent } from '../../../../src/counters/redis/redis-options.ts';
import {
  charge,
  group,
  readGroup,
  readings,
  sendCharge,
  sendGroups,
} from '../../../contract/charges.ts';
import { until } from '../../../support/child.ts';
import { freePort } from '../../../support/free-ports.ts';
import {
  type ClusterFixture,
  startClusterFixture,
} from '../../../support/redis/cluster-fixture.ts';
import type { RedisNode } from '../../../support/redis/redis-node.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';
import { encodeScriptReply, type FakeRedis, packIntegers, startFakeRedis } from '../fake-redis.ts';
import { expireStartAfterError } from '../fixture.ts';
import { type StoreFixture, startStore } from './fixture.ts';

const HOST = '127.0.0.1';
/** A replica would replace a frozen or stalled primary after 1 s. */
const WITHOUT_FAILOVER = { hasReplicas: false };

/** Returns keys that the node owns or, if `isOwned` is false, keys that it doesn't own. */
function findKeys({ cluster }: StoreFixture, node: RedisNode, isOwned = true): string[] {
  return Array.from({ length: 200 }, (_, number) => `k${number}`).filter(
    (key) =>
      (cluster.getOwner(cluster.bins.getBin(charge({ key })))?.address === node.address) ===
      isOwned,
  );
}

async function getPrimaries(servers: ClusterFixture): Promise<[RedisNode, RedisNode, RedisNode]> {
  return (await servers.primaries()) as [RedisNode, RedisNode, RedisNode];
}

describe('startup', () => {
  test('succeeds if one seed is a working cluster node', { tags: 'slow' }, async () => {
    await using servers = await startClusterFixture();
    await using single = await startRedis();
    const { port } = servers.nodes()[4] as RedisNode;
    const ports = [await freePort(), single.port, port];
    await using fixture = await startStore(ports.map((seed) => ({ host: HOST, port: seed })));
    expect(fixture.cluster.nodes()).toHaveLength(3);
    expect(await readGroup(fixture.breakerStore, group({ key: 'a' }, { key: 'b' }))).toEqual([
      '0>1',
      '0>1',
    ]);
    const texts = fixture.events.filter(({ kind }) => kind === 'error').map(({ text }) => text);
    expect(texts.join()).toMatch(/ECONNREFUSED.*cluster support disabled/);
  });

  test('fails if no seed is reachable, and charges fail as unavailable', async () => {
    const events: RedisEvent[] = [];
    const onEvent = (event: RedisEvent) => events.push(event);
    const store = createCluster([{ host: HOST, port: await freePort() }], {
      startMaxMs: 200,
      onEvent,
    });
    await expect(expireStartAfterError(store, 200, events)).rejects.toThrow(
      /redis cluster .* not ready in 200 ms: .*REFUSED/,
    );
    expect(store.isHealthy).toBe(false);
    const groups = [group({ key: 'a' }), group()];
    expect(readings(await sendGroups(store, groups))).toEqual([['unavailable'], []]);
    await store.close();
  });

  test('is aborted by close', async () => {
    const store = createCluster([{ host: HOST, port: await freePort() }]);
    const started = store.start();
    await store.close();
    await expect(started).rejects.toThrow('closed before it was ready');
    expect(await readGroup(store, group({ key: 'a' }))).toEqual(['unavailable']);
  });

  const invalidOptions: [string, Partial<ClusterOptions>, string][] = [
    ['an empty seed list', { seeds: [] }, '1 to 32 seed nodes'],
    ['too many seeds', { seeds: Array.from({ length: 33 }, () => ({ host: 'h', port: 1 })) }, '33'],
    ['the reference key format', { keyFormat: 'reference' }, 'cannot be used'],
    ['zero bins', { bins: 0 }, 'bins'],
  ];
  test.each(invalidOptions)('rejects %s', (_, options, text) => {
    expect(() => createCluster([{ host: 'h', port: 1 }], options)).toThrow(text);
  });
});

function createCluster(
  seeds: ClusterOptions['seeds'],
  options: Partial<ClusterOptions> = {},
): RedisClusterStore {
  const createBreakerStore = () => {
    throw new Error('no node is known');
  };
  return new RedisClusterStore({ seeds, keyFormat: 'exact', createBreakerStore, ...options });
}

describe('with an unresponsive node', () => {
  test('degrades only the charges for that node', { tags: 'slow' }, async () => {
    await using servers = await startClusterFixture(WITHOUT_FAILOVER);
    // The healthy nodes must reply within the timeout, even on a busy machine.
    await using fixture = await startStore(servers, { timeoutMs: 2500, silenceMaxMs: 60_000 });
    const [node] = await getPrimaries(servers);
    const local = { failureMode: 'local' } as const;
    const affected = findKeys(fixture, node).slice(0, 3);
    const others = findKeys(fixture, node, false).slice(0, 3);
    node.freeze();
    const request = group(...[...affected, ...others].map((key) => ({ key, ...local })));
    await sendGroups(fixture.guard, [request]);
    expect(request.failure).toBeNull();
    expect(request.charges.map(({ degraded }) => degraded)).toEqual([
      ...affected.map(() => 'timeout'),
      ...others.map(() => null),
    ]);
    expect(fixture.breakerStore.isHealthy).toBe(true);
    servers.thaw();
    const { replay } = fixture.guard;
    await expect.poll(() => replay.confirmedHits + replay.replayedHits).toBe(3);
    const peek = group(...affected.map((key) => ({ key, hits: 0 })));
    expect(await readGroup(fixture.guard, peek)).toEqual(affected.map(() => '1>1'));
  });

  test('releases a concurrency slot that was granted after the deadline', {
    tags: 'slow',
  }, async () => {
    await using servers = await startClusterFixture(WITHOUT_FAILOVER);
    await using fixture = await startStore(servers, { timeoutMs: 20_000, silenceMaxMs: 60_000 });
    const [node] = await getPrimaries(servers);
    const key = findKeys(fixture, node)[1] as string;
    const counter = { key, window: createConcurrencyWindow(600_000, 9), limit: 9 };
    expect(await sendCharge(fixture.guard, counter)).toBe('0>1');
    node.freeze();
    const deadlineMs = performance.now() + 100;
    const shortDeadline = sendGroups(fixture.guard, [{ ...group(counter), deadlineMs }]);
    const longDeadline = sendGroups(fixture.guard, [group(counter)]);
    expect(readings(await shortDeadline)).toEqual([['timeout']]);
    node.thaw();
    expect(readings(await longDeadline)).toEqual([['2>3']]);
    expect(await sendCharge(fixture.guard, { ...counter, hits: 0 })).toBe('2>2');
  });

  test("closes the node's breaker when the node recovers", { tags: 'slow' }, async () => {
    await using servers = await startClusterFixture(WITHOUT_FAILOVER);
    await using fixture = await startStore(servers, { timeoutMs: 20, silenceMaxMs: 60_000 });
    const [node] = await getPrimaries(servers);
    const [key] = findKeys(fixture, node) as [string];
    const clusterNode = fixture.cluster.nodes().find(({ address }) => address === node.address);
    for (let outage = 1; outage <= 2; outage += 1) {
      node.freeze();
      await until(
        () => sendGroups(fixture.breakerStore, [group({ key })]),
        () => clusterNode?.breakerStore.getBreakerState('check').kind === 'open',
      );
      // Every call fails because all are for this node, but the other nodes are healthy.
      for (let sent = 0; sent < 40; sent += 1)
        await sendGroups(fixture.breakerStore, [group({ key })]);
      expect(fixture.breakerStore.getBreakerState('check').kind).toBe('closed');
      node.thaw();
      // Without traffic, the breaker probes with its own counter in a bin that the node owns.
      await expect
        .poll(() => clusterNode?.breakerStore.getBreakerState('check').kind)
        .toBe('closed');
      expect(fixture.cluster.nodes()).toContain(clusterNode);
    }
  });

  test('switches to the promoted replica without any traffic', { tags: 'slow' }, async () => {
    await using servers = await startClusterFixture();
    await using fixture = await startStore(servers);
    for (const node of (await getPrimaries(servers)).slice(0, 2)) {
      const promoted = servers.waitForPromotion(node);
      await servers.killPrimary(node);
      const successor = await promoted;
      await until(
        () => fixture.cluster.nodes().map(({ address, store }) => store.isHealthy && address),
        (addresses) =>
          addresses.includes(successor.node.address) && !addresses.includes(node.address),
      );
    }
  });

  test('opens the cluster breaker only while every node is unresponsive', {
    tags: 'slow',
  }, async () => {
    await using servers = await startClusterFixture(WITHOUT_FAILOVER);
    await using fixture = await startStore(servers, { timeoutMs: 20, silenceMaxMs: 60_000 });
    // Use one key per node, because a node that gets no calls is assumed healthy.
    const keys = (await getPrimaries(servers)).map((node) => findKeys(fixture, node)[0] as string);
    const groupsForAllNodes = () => keys.map((key) => group({ key }));
    for (const node of servers.nodes()) node.freeze();
    await until(
      () => sendGroups(fixture.breakerStore, groupsForAllNodes()),
      () => fixture.breakerStore.getBreakerState('check').kind === 'open',
    );
    expect(fixture.transitions).toContain('cluster: check closed > open (failure-ratio)');
    servers.thaw();
    await until(
      () => sendGroups(fixture.breakerStore, groupsForAllNodes()),
      (groups) => groups.every(({ failure }) => failure === null),
    );
  });

  test('fails only the charges for a slot without an owner', { tags: 'slow' }, async () => {
    await using servers = await startClusterFixture(WITHOUT_FAILOVER);
    await using fixture = await startStore(servers);
    const [node] = await getPrimaries(servers);
    const [key] = findKeys(fixture, node) as [string];
    // Choose this first: once the slot is deleted, its key would also qualify.
    const [other] = findKeys(fixture, node, false) as [string];
    const bin = fixture.cluster.bins.getBin(charge({ key }));
    const slot = fixture.cluster.bins.slots[bin] as number;
    await Promise.all(servers.nodes().map((server) => server.call('CLUSTER', 'DELSLOTS', slot)));
    const chargeBoth = () =>
      sendGroups(fixture.cluster, [group({ key }), group({ key: other, hits: 0 })]);
    expect(readings(await chargeBoth())).toEqual([['unavailable'], ['0>0']]);
    await expect.poll(() => fixture.cluster.getOwner(bin)).toBeNull();
    expect(readings(await chargeBoth())).toEqual([['unavailable'], ['0>0']]);
  });
});

/** Returns a CLUSTER SLOTS reply that assigns all slots to `port`. */
function buildSlotsReply(port: number): string {
  return `*1\r\n*3\r\n:0\r\n:16383\r\n*2\r\n$9\r\n${HOST}\r\n:${port}\r\n`;
}

interface FakeCluster {
  readonly epoch?: () => number;
  /** The port that owns all slots. Defaults to the node's own. */
  readonly owner?: () => number;
  readonly reply: () => string;
}

/** Starts a fake node that reports the given topology and responds to every script call with `reply`. */
async function startFakeNode({ epoch = () => 1, owner, reply }: FakeCluster): Promise<FakeRedis> {
  const fake = await startFakeRedis('', ([name, subcommand]) => {
    if (name === 'evalsha') return reply();
    // The node can run scripts, but fails the probe for node calls.
    if (name === 'eval') return ':1\r\n';
    if (name !== 'cluster') return undefined;
    if (subcommand === 'slots') return buildSlotsReply(owner?.() ?? fake.port);
    const state = `cluster_current_epoch:${epoch()}\r\n`;
    return `$${state.length}\r\n${state}\r\n`;
  });
  return fake;
}

/** The reply to one charge of a new counter. */
const FIRST_CHARGE_REPLY = encodeScriptReply(
  packIntegers([Date.now(), ...Array<number>(10).fill(0)]),
);

describe('with nodes that disagree', () => {
  test('follows at most three redirections', async () => {
    const ports: number[] = [];
    const reply = (index: number) => () => `-MOVED 1 ${HOST}:${ports[index]}\r\n`;
    await using a = await startFakeNode({ reply: reply(1) });
    await using b = await startFakeNode({ reply: reply(0) });
    ports.push(a.port, b.port);
    await using fixture = await startStore([{ host: HOST, port: a.port }]);
    const [result] = await sendGroups(fixture.cluster, [group({ key: 'k' })]);
    expect(result?.failure).toEqual({
      code: 'unavailable',
      text: 'redis cluster: redirected more than 3 times',
    });
    expect(fixture.cluster.redirections.moved).toBe(4);
  });

  test('bounds the wait for an unreachable redirection target', async () => {
    const port = await freePort();
    await using node = await startFakeNode({ reply: () => `-ASK 1 ${HOST}:${port}\r\n` });
    // The clock stands still, so the first calls are still waiting when the others arrive.
    let now = 0;
    const options = { timeoutMs: 300, groupsQueuedMax: 10, monotonic: () => now };
    await using fixture = await startStore([{ host: HOST, port: node.port }], options);
    const chargeNine = () =>
      Array.from({ length: 9 }, () => sendGroups(fixture.cluster, [group({ key: 'k' })]));
    const first = chargeNine();
    await expect.poll(() => fixture.cluster.redirections.ask).toBe(9);
    const second = chargeNine();
    await Promise.race(second);
    now = 400;
    const results = await Promise.all([...first, ...second]);
    const texts = results.map(([result]) => result?.failure?.text);
    expect(new Set(texts)).toEqual(
      new Set([
        'redis cluster: too many requests are waiting for a node',
        'redis cluster: timed out waiting for a node',
      ]),
    );
    expect(fixture.cluster.nodes()).toHaveLength(2);
  });

  test('ignores a view with an older epoch', async () => {
    let epoch = 5;
    await using other = await startFakeNode({ reply: () => FIRST_CHARGE_REPLY });
    let owner = 0;
    await using node = await startFakeNode({
      epoch: () => epoch,
      owner: () => owner || node.port,
      reply: () => FIRST_CHARGE_REPLY,
    });
    await using fixture = await startStore([{ host: HOST, port: node.port }]);
    const views = fixture.cluster.viewCount;
    epoch = 4;
    owner = other.port;
    fixture.cluster.requestRefresh();
    await expect.poll(() => fixture.cluster.pollCount).toBeGreaterThan(views + 2);
    const listAddresses = () => fixture.cluster.nodes().map(({ address }) => address);
    expect(listAddresses()).toEqual([`${HOST}:${node.port}`]);
    epoch = 6;
    fixture.cluster.requestRefresh();
    await expect.poll(() => listAddresses()[0]).toBe(`${HOST}:${other.port}`);
  });
});
