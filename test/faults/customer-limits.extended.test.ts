/**
 * Customer limits survive Redis failures, with replicas as real processes. STORE_FAULTS=all runs larger tables on
 * Redis 7, Redis 8 and Valkey, and adds real Sentinel and Cluster failovers.
 * A cheaper test is test/customers/store/simulation/simulation.property.test.ts.
 */
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, connect as connectTcp, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect, saveRecords } from '../customers/store/connect.ts';
import {
  createStore,
  createTable,
  importRecords,
  KEYS,
  listRecords,
} from '../customers/store/fixture.ts';
import { startCustomerReplica } from '../customers/store/replica-process.ts';
import { describeWithRedis } from '../support/programs.ts';
import { startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { SENTINEL_PRIMARY, startSentinelFixture } from '../support/redis/sentinel-fixture.ts';
import { until } from '../support/waiting.ts';

const IS_FULL = process.env['STORE_FAULTS'] === 'all';
const COUNT = IS_FULL ? 20_000 : 2000;
const TABLE = createTable(COUNT, '100');

for (const version of IS_FULL ? (['redis', 'redis8', 'valkey'] as const) : (['redis'] as const)) {
  describeWithRedis(version, 'customer limits', (program) => {
    async function startServer(port?: number) {
      const server = await startRedis({ program, ...(port && { port }) });
      onTestFinished(() => server[Symbol.asyncDispose]());
      return { server, port: server.port, ...connect(server.port) };
    }

    test('a full Redis that loses a write is repaired, and an import that does not fit changes nothing', async () => {
      const { redis, caller, port } = await startServer();
      await importRecords(createStore(caller), TABLE);
      const replica = await startCustomerReplica({ redisPort: port });
      const revert = await saveRecords(redis);
      await replica.set('user=last', '7');
      await redis.eval(
        `for i = 1, 5000 do redis.call('SET', i, string.rep('x', 100), 'EX', 3600) end`,
        0,
      );
      const used = Number(/used_memory:(\d+)/.exec(await redis.info('memory'))?.[1]);
      await revert();
      await redis.config('SET', 'maxmemory-policy', 'volatile-ttl', 'maxmemory', used);
      await until(
        () => redis.hlen(KEYS.records),
        (count) => count === COUNT + 1,
      );

      await redis.config('SET', 'maxmemory-policy', 'allkeys-lru');
      const tooLarge = createTable(COUNT + 20_000, 'x'.repeat(100));
      await expect(importRecords(createStore(caller), tooLarge)).rejects.toThrow(
        /Import again|nothing was changed|incomplete|OOM/,
      );
      await redis.config('SET', 'maxmemory', 0);
      await until(
        () => replica.weir('customer', 'list', 'shop', '--search', 'user=last'),
        ([code]) => code === 0,
      );
      expect(await listRecords(createStore(caller))).toEqual({ ...TABLE, 'user=last': '7' });
    });

    test('a lagging replica that restores first undoes nothing, and neither does a concurrent import', async () => {
      const { redis, caller, port } = await startServer();
      const [current, lagging] = await Promise.all([
        startCustomerReplica({ redisPort: port }),
        startCustomerReplica({ redisPort: port }),
      ]);
      await lagging.set('user=cleared', '5');
      await lagging.set('user=raised', '5');
      await lagging.change('override', 'set', 'shop', '--mode', 'closed', '--for', '1h');
      lagging.service.child.signal('SIGSTOP');
      await current.set('user=cleared', '');
      await current.set('user=raised', '9');
      await current.change('override', 'clear', 'shop');
      current.service.child.signal('SIGSTOP');
      await redis.flushall();
      lagging.service.child.signal('SIGCONT');
      await until(
        () => redis.exists(KEYS.records, 'weir:overrides'),
        (count) => count === 2,
      );
      await lagging.set('user=meanwhile', '3');
      current.service.child.signal('SIGCONT');
      for (const replica of [current, lagging]) {
        await replica.awaitLimits({ cleared: 1, raised: 9, meanwhile: 3 });
        await replica.service.waitForMetric('weir_overrides', 0);
      }
      expect(await listRecords(createStore(caller))).toEqual({
        'user=raised': '9',
        'user=meanwhile': '3',
      });

      const commits = await Promise.all([
        stageReplacement(current, 'a'),
        stageReplacement(lagging, 'b'),
      ]);
      const codes = await Promise.all(commits.map((commit) => commit()));
      expect(codes.toSorted()).toEqual(['aborted', 'ok']);
      const winner = codes[0] === 'ok' ? 'a' : 'b';
      expect(Object.keys(await listRecords(createStore(caller))).sort()).toEqual([
        `user=${winner}1`,
        `user=${winner}2`,
      ]);
    });

    test('a failover in the middle of the first scan loses no limit', async () => {
      const [primary, promoted] = await Promise.all([startServer(), startServer()]);
      await importRecords(createStore(primary.caller), TABLE);
      for (const key of [KEYS.records, KEYS.stream])
        await promoted.redis.restore(key, 0, await primary.redis.dumpBuffer(key));
      const proxy = await startSwitchingProxy(primary.port, promoted.port);
      const { service } = await startCustomerReplica({ redisPort: proxy.port });
      expect(await until(() => service.metric('weir_standing_limits'), Boolean)).toBe(COUNT);
      expect(proxy.hasSwitched()).toBe(true);
    });

    test('with a snapshot, losing Redis and every replica loses nothing', async () => {
      const { server, caller, port } = await startServer();
      const directory = mkdtempSync(join(tmpdir(), 'weir-snapshot-'));
      onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
      await importRecords(createStore(caller), TABLE);
      const first = await startCustomerReplica({
        redisPort: port,
        env: { SNAPSHOT_DIR: directory },
      });
      await first.change('override', 'set', 'shop', 'user=u1', '--scale', '2', '--for', '1h');
      await until(
        () =>
          ['customer-limits.jsonl', 'overrides.jsonl'].every((name) =>
            existsSync(join(directory, name)),
          ),
        Boolean,
      );
      await Promise.all([first.service.stop('SIGKILL'), server.kill()]);

      const env = { SNAPSHOT_DIR: directory, WORKERS: '2', ADMIN_PORT: '' };
      const second = await startCustomerReplica({ redisPort: port, env });
      await second.awaitLimits({ u0: 100, u1: 200 });
      const empty = await startServer(port);
      await until(
        () => empty.redis.exists(KEYS.records, 'weir:overrides'),
        (count) => count === 2,
      );
      expect(await listRecords(createStore(empty.caller))).toEqual(TABLE);
    });
  });
}

if (IS_FULL) {
  test('limits survive a Sentinel failover to a server that lacks them', async () => {
    await using fixture = await startSentinelFixture();
    const env = {
      REDIS_TYPE: 'SENTINEL',
      REDIS_URL: `${SENTINEL_PRIMARY},${fixture.sentinelAddresses()}`,
    };
    const replica = await startCustomerReplica({ redisPort: 1, env });
    await replica.set('user=acme', '7');
    await fixture.killPrimary();
    const { node } = await fixture.waitForPromotion();
    await node.call('FLUSHALL');
    expect(await until(() => node.call('HGET', KEYS.records, 'shop\nuser=acme'), Boolean)).toBe(
      '7',
    );
  });

  test('limits survive a Cluster failover to a node that lacks them', async () => {
    await using fixture = await startClusterFixture();
    const env = {
      REDIS_TYPE: 'CLUSTER',
      REDIS_URL: fixture
        .nodes()
        .map(({ address }) => address)
        .join(','),
    };
    const replica = await startCustomerReplica({ redisPort: 1, env });
    await replica.set('user=acme', '7');
    const owner = await fixture.findOwner(
      Number(await fixture.nodes()[0]?.call('CLUSTER', 'KEYSLOT', KEYS.records)),
    );
    const partner = fixture.getPartner(owner);
    await fixture.killPrimary(owner);
    await until(
      () => partner.call('FLUSHALL').then(String, String),
      (reply) => reply === 'OK',
    );
    const read = () => partner.call('HGET', KEYS.records, 'shop\nuser=acme').catch(() => null);
    expect(await until(read, (text) => text === '7')).toBe('7');
  });
}

/** Stages an import that replaces the domain with two users. Returns a function that commits it. */
async function stageReplacement(
  { call }: Awaited<ReturnType<typeof startCustomerReplica>>,
  prefix: string,
) {
  const { importId } = await call('BeginImport', {
    domain: 'shop',
    by: 'ann',
    reason: 'sync',
    replace: true,
  });
  const rows = [1, 2].map((row) => ({
    row,
    descriptor: `user=${prefix}${row}`,
    change: { blocked: true },
  }));
  await call('AddImportRows', { importId, rows });
  return async () => (await call('CommitImport', { importId, rowCount: rows.length })).code ?? 'ok';
}

/** Sends a connection's second scan of the records, and everything after it, to another server. */
async function startSwitchingProxy(firstPort: number, secondPort: number) {
  let hasSwitched = false;
  const proxy = createServer((client) => {
    const [first, second] = [firstPort, secondPort].map((port) => connectTcp(port, '127.0.0.1'));
    let scans = 0;
    for (const socket of [client, first, second]) socket?.on('error', () => {});
    for (const upstream of [first, second]) upstream?.pipe(client);
    client.on('close', () => [first, second].map((upstream) => upstream?.destroy()));
    client.on('data', (bytes) => {
      if (bytes.includes('HSCAN') && bytes.includes(KEYS.records)) scans += 1;
      hasSwitched ||= scans > 1;
      (scans > 1 ? second : first)?.write(bytes);
    });
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  onTestFinished(() => void proxy.close());
  return { port: (proxy.address() as AddressInfo).port, hasSwitched: () => hasSwitched };
}
