/** The snapshot file, and how a replica reports what it cannot repair. */
import { existsSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ActiveOverrides } from '../../../src/customers/overrides/active-overrides.ts';
import { ReplicationHealth } from '../../../src/customers/replication/replication-health.ts';
import { CustomerLimitFeed } from '../../../src/customers/store/feed.ts';
import type { RedisCaller } from '../../../src/customers/store/redis-layout.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/waiting.ts';
import { connect } from './connect.ts';
import {
  createStore,
  createTable,
  importRecords,
  KEY,
  KEYS,
  listRecords,
  setRecords,
  stageImport,
  writeAsFleet,
} from './fixture.ts';

const UNREACHABLE: RedisCaller = { call: () => Promise.reject(new Error('connection refused')) };
const FIXTURE = readFileSync(
  new URL('./fixtures/customer-limits-0.4.0.jsonl', import.meta.url),
  'utf8',
);

function createDirectory() {
  const directory = createLimitsDirectory();
  return { directory, path: join(directory, 'customer-limits.jsonl') };
}

async function startFeed(redis: RedisCaller, directory: string | null, key = KEY) {
  const overrides = new ActiveOverrides({
    nearLimitRatio: 0.8,
    wallNow: Date.now,
    monotonicNow: () => 0,
  });
  const health = new ReplicationHealth();
  const warnings: string[] = [];
  const feed = new CustomerLimitFeed({
    key,
    redis,
    overrides,
    snapshot: directory === null ? null : { directory, isReadOnly: false },
    health,
    logger: { info: () => {}, warn: (text) => warnings.push(text) },
  });
  onTestFinished(() => feed.stop());
  await feed.start();
  return { feed, overrides, health, warnings };
}

test('a replica serves its snapshot while Redis hangs, and restores an empty Redis from it', {
  tags: 'slow',
}, async () => {
  const { redis, caller } = connect((await startOwnRedis()).port);
  const { directory } = createDirectory();
  const first = await startFeed(caller, directory);
  await importRecords(first.feed.store, createTable(1200, 'pro'));
  expect(first.overrides.customerLimitCount).toBe(1200);
  await first.feed.stop();
  await redis.flushall();
  const second = await startFeed({ call: () => new Promise(() => {}) }, directory);
  expect(second.overrides.customerLimitCount).toBe(1200);
  await startFeed(caller, directory);
  await expect.poll(() => redis.hlen(KEYS.records)).toBe(1200);
  expect(await listRecords(createStore(caller))).toEqual(createTable(1200, 'pro'));
});

test('a replica hands an import over in its next poll', { tags: 'slow' }, async () => {
  const { caller } = connect((await startOwnRedis()).port);
  const [first, second] = await Promise.all([startFeed(caller, null), startFeed(caller, null)]);
  const commit = await stageImport(first.feed.store, createTable(2500, 'pro'));
  expect(await commit({ on: second.feed.store })).toMatchObject({ added: 2500 });
});

test('a lagging replica does not replace a newer snapshot in a shared directory', async () => {
  const { caller } = connect((await startOwnRedis()).port);
  const { directory, path } = createDirectory();
  await setRecords(createStore(caller), { 'user=a': 'free' });
  let through: RedisCaller = caller;
  const lagging = await startFeed(
    { call: (command, args) => through.call(command, args) },
    directory,
  );
  await until(() => existsSync(path), Boolean);
  const current = await startFeed(caller, directory);
  await setRecords(lagging.feed.store, { 'user=a': 'basic' });
  through = UNREACHABLE;
  await setRecords(current.feed.store, { 'user=a': 'premium' });
  await current.feed.stop();
  await lagging.feed.stop();
  expect(readFileSync(path, 'utf8')).toContain('premium');
});

test.each([
  ['as written', FIXTURE],
  ['with a BOM, CRLF and a blank line', `\uFEFF${FIXTURE.replaceAll('\n', '\r\n')}\r\n`],
])('a snapshot of 0.4.0 loads %s', async (_, text) => {
  const { directory, path } = createDirectory();
  writeFileSync(path, text);
  const { overrides, health } = await startFeed(UNREACHABLE, directory);
  expect([overrides.customerLimitCount, health.messages, health.whyNoRecords]).toEqual([3, [], '']);
});

test('a replica that has never loaded the records says why, and reports no problem', {
  tags: 'slow',
}, async () => {
  const { caller } = connect((await startOwnRedis()).port);
  let through = UNREACHABLE;
  const { health, warnings } = await startFeed(
    { call: (command, args) => through.call(command, args) },
    null,
  );
  expect([health.whyNoRecords, health.messages]).toEqual(['connection refused', []]);
  through = caller;
  await expect.poll(() => health.whyNoRecords).toBe('');
  // The replica now knows that there are no records, so the next outage takes none away.
  through = UNREACHABLE;
  await expect.poll(() => warnings.length).toBe(2);
  expect([health.whyNoRecords, health.messages]).toEqual(['', []]);
});

test('a replica whose Redis hangs from the start says that it has no records', {
  tags: 'slow',
}, async () => {
  const { health } = await startFeed({ call: () => new Promise(() => {}) }, null);
  expect(health.whyNoRecords).toBe('Redis has not responded yet');
});

test.each([
  ['is empty', '', 'truncated'],
  ['ends within a line', FIXTURE.slice(0, -100), 'truncated'],
  ['ends after a line', FIXTURE.replace(/.*\n$/, ''), 'truncated'],
  ['was edited', FIXTURE.replace('5000', '9000'), 'checksum'],
  ['was appended to', FIXTURE + FIXTURE, 'after its checksum'],
])('a snapshot that %s is reported, and nothing of it is loaded', async (_, text, cause) => {
  const { directory, path } = createDirectory();
  writeFileSync(path, text);
  const { overrides, health } = await startFeed(UNREACHABLE, directory);
  expect([overrides.customerLimitCount, health.messages]).toEqual([
    0,
    [expect.stringContaining(cause)],
  ]);
});

test('an invalid snapshot is set aside and reported until it is deleted, and leftovers of a crash are removed', async () => {
  const { caller } = connect((await startOwnRedis()).port);
  const { directory, path } = createDirectory();
  writeFileSync(path, 'garbage');
  writeFileSync(`${path}.crashed.tmp`, '');
  utimesSync(`${path}.crashed.tmp`, 0, 0);
  const { feed, health } = await startFeed(caller, directory);
  await setRecords(feed.store, { 'user=a': '1' });
  await feed.stop();
  expect(readdirSync(directory).sort()).toEqual([
    'customer-limits.jsonl',
    'customer-limits.jsonl.invalid',
  ]);
  expect(health.messages).toEqual([expect.stringContaining('customer-limits.jsonl.invalid')]);
  const restarted = await startFeed(caller, directory);
  expect(restarted.health.messages).toEqual(health.messages);
  rmSync(`${path}.invalid`);
  await restarted.feed.stop();
  expect(restarted.health.messages).toEqual([]);
});

test('a replica that has neither seen a write nor read its snapshot leaves the file alone', async () => {
  const { caller } = connect((await startOwnRedis()).port);
  const { directory, path } = createDirectory();
  writeFileSync(path, 'garbage');
  await (await startFeed(caller, directory)).feed.stop();
  expect(readFileSync(path, 'utf8')).toBe('garbage');
});

test('a snapshot without records is no problem after a change of the key prefix', async () => {
  const { caller } = connect((await startOwnRedis()).port);
  const { directory, path } = createDirectory();
  for (const key of ['first', 'second']) {
    const { feed, health } = await startFeed(caller, directory, key);
    await feed.stop();
    expect(health.messages).toEqual([]);
    expect(readFileSync(path, 'utf8')).toContain(key);
  }
});

test('a snapshot that returns too late is set aside, also by two replicas that share it', {
  tags: 'slow',
}, async () => {
  const { redis, caller } = connect((await startOwnRedis()).port);
  const { directory } = createDirectory();
  const first = await startFeed(caller, directory);
  await setRecords(first.feed.store, createTable(3, 'pro'));
  await first.feed.stop();
  await redis.flushall();
  await writeAsFleet(caller, 513);

  const returned = await Promise.all([0, 1].map(() => startFeed(caller, directory)));
  for (const { feed } of returned) await feed.stop();

  const load = async (path: string) => (await startFeed(UNREACHABLE, path)).overrides;
  expect((await load(directory)).customerLimitCount).toBe(513);
  expect((await load(join(directory, 'discarded'))).customerLimitCount).toBe(3);
});

test('a snapshot holds any text', async () => {
  const { caller } = connect((await startOwnRedis()).port);
  const { directory } = createDirectory();
  const { feed } = await startFeed(caller, directory);
  await setRecords(feed.store, {
    'user=a\u2028b\u2029\u0085': '1',
    [`user=${'😀'.repeat(40_000)}`]: '1',
  });
  await feed.stop();
  const restarted = await startFeed(UNREACHABLE, directory);
  expect(restarted.health.messages).toEqual([]);
  expect(restarted.feed.store.replicator.copy.records.digest).toBe(
    feed.store.replicator.copy.records.digest,
  );
});

test('a snapshot that cannot be written is reported until it can', { tags: 'slow' }, async () => {
  const { caller } = connect((await startOwnRedis()).port);
  const directory = join(createDirectory().directory, 'nested');
  const { feed, health } = await startFeed(caller, directory);
  await until(() => existsSync(join(directory, 'customer-limits.jsonl')), Boolean);
  rmSync(directory, { recursive: true });
  writeFileSync(directory, 'not a directory');
  await setRecords(feed.store, { 'user=a': '1' });
  await expect.poll(() => health.messages.join()).toMatch(/^cannot write the snapshot/);
  rmSync(directory);
  await feed.stop();
  expect([health.messages, existsSync(join(directory, 'customer-limits.jsonl'))]).toEqual([
    [],
    true,
  ]);
});

test('a restore that does not fit is reported, and succeeds once it does', {
  tags: 'slow',
}, async () => {
  const { redis, caller } = connect((await startOwnRedis()).port);
  const { feed, overrides, health, warnings } = await startFeed(caller, null);
  await setRecords(feed.store, { 'user=a': '1' });
  await redis.config('SET', 'maxmemory', 1);
  await redis.flushall();
  await expect.poll(() => health.messages.join()).toMatch(/cannot restore.*OOM/);
  expect(overrides.customerLimitCount).toBe(1);
  expect(await listRecords(feed.store)).toEqual({ 'user=a': '1' });
  await redis.config('SET', 'maxmemory', 0);
  await expect.poll(() => health.messages).toEqual([]);
  expect(health.notes).toEqual([expect.stringContaining('records restored: 1')]);
  expect(warnings.at(-1)).toBe('restored customer limits that Redis had lost');
});

test('a loss is reported until the next import', { tags: 'slow' }, async () => {
  const { redis, caller } = connect((await startOwnRedis()).port);
  await setRecords(createStore(caller), { 'user=a': '1', 'user=b': '1' });
  await redis.hdel(KEYS.records, 'shop\nuser=b');
  const { feed, overrides, health } = await startFeed(caller, null);
  await until(() => health.has('customers_lost'), Boolean);
  expect(overrides.customerLimitCount).toBe(1);
  await importRecords(feed.store, { 'user=a': '2', 'user=b': '2' }, true);
  await expect.poll(() => health.messages).toEqual([]);
  expect(overrides.customerLimitCount).toBe(2);
});

test('a problem shows in weir status and in the metrics', { tags: 'slow' }, async () => {
  const { directory, path } = createDirectory();
  writeFileSync(path, 'garbage');
  const { port: redisPort } = await startOwnRedis();
  const files = { 'shop.yaml': 'domain: shop\ndescriptors: []\n' };
  const { weir, metrics } = await startAdminReplica({
    files,
    redisPort,
    env: { SNAPSHOT_DIR: directory },
  });
  expect(await metrics()).toContain('weir_replication_problem{problem="customers_snapshot"} 1');
  const status = await until(
    () => weir('status'),
    (lines) => lines.join().includes('snapshot'),
  );
  expect(status.join('\n')).toMatch(/cannot read the snapshot .*runbooks.md#replication/);
});
