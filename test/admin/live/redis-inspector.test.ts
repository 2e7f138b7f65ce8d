/** What `weir status` and `weir history` say about evictions, durability and recoveries. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { findEphemeralStorage, RedisInspector } from '../../../src/admin/live/redis-inspector.ts';
import { connect } from '../../customers/store/connect.ts';
import { createStore, setRecords } from '../../customers/store/fixture.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { startRedis } from '../../support/redis/redis-server.ts';

const MOUNTS = `1 0 0:1 / / rw - overlay overlay rw
2 1 8:1 /var/lib/kubelet/pods/1/volumes/kubernetes.io~empty-dir/s /var/lib/weir rw shared:1 - ext4 /dev/sda1 rw
3 2 8:2 / /var/lib/weir/claim rw - nfs4 server:/weir rw
4 1 0:2 / /run rw - tmpfs tmpfs rw`;

test.each([
  ['/var/lib/weir/snapshot', 'an emptyDir'],
  ['/var/lib/weir/claim', null],
  ['/var/lib/weir/claim2', 'an emptyDir'],
  ['/run/weir', 'a tmpfs'],
  ['/data', "the container's file system"],
])('%s is in %s', (path, storage) => {
  expect(findEphemeralStorage(path, MOUNTS)).toBe(storage);
});

test('past evictions are a note, and an append-only file is a durable copy', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'weir-aof-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  await using server = await startRedis({ args: ['--dir', directory] });
  const { redis, caller } = connect(server.port);
  const inspector = new RedisInspector({
    redis: caller,
    snapshotDirectory: '',
    countRecords: () => 1,
  });
  expect(await inspector.inspect()).toEqual([expect.stringContaining('SNAPSHOT_DIR is not set')]);
  await redis.set('counter', 1, 'EX', 1000);
  await redis.config('SET', 'maxmemory-policy', 'volatile-ttl');
  await redis.config('SET', 'maxmemory', 1);
  await redis.config('SET', 'maxmemory', 0);
  await redis.config('SET', 'appendonly', 'yes');
  const text = expect.stringContaining('evicted keys since it started (1)');
  expect(await inspector.inspect()).toEqual([text]);
  // Redis refuses to stop while it writes its first append-only file.
  await redis.config('SET', 'appendonly', 'no');
});

test('a webhook to an empty Redis keeps the other fields, and the merge is reported', {
  tags: 'slow',
}, async () => {
  const { port: redisPort } = await startOwnRedis();
  const { redis, caller } = connect(redisPort);
  const away = createStore(caller);
  await setRecords(away, { 'user=eve': '{"plan":"pro","billingDay":"15","blocked":true}' });
  await redis.flushall();
  const limit = '{ unit: month, starts_on: 1, requests_per_unit: 1, plans: { pro: 2, team: 3 } }';
  const files = { 'shop.yaml': `domain: shop\ndescriptors: [{ key: user, rate_limit: ${limit} }]` };
  const { weir } = await startAdminReplica({ files, redisPort });
  await weir('customer', 'set', 'shop', 'user=eve', '--plan', 'team', '--reason', 'webhook');
  await away.sync();
  expect((await weir('history', 'shop', 'user=eve')).join('\n')).toMatch(
    /weir +customer-merged .*plan team → blocked, plan team, billing day 15/,
  );
  const [code, ...lines] = await weir('status');
  expect([code, lines.join('\n')]).toEqual([
    1,
    expect.stringMatching(/! .*the newest were kept \(records affected: 1\)[^]*no durable copy/),
  ]);
});
