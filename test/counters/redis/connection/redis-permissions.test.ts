/** Checks that the ACL permissions in docs/guides/redis.md are both sufficient and necessary. */
import { readFileSync } from 'node:fs';
import { Redis } from 'ioredis';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Unit } from '../../../../src/core/rules/unit.ts';
import { createMeteredWindow } from '../../../../src/core/rules/window.ts';
import { PoolCounts } from '../../../../src/counters/redis/connection/pool-counts.ts';
import type { RedisCounterStore } from '../../../../src/counters/redis/redis-counter-store.ts';
import type {
  RedisEvent,
  RedisStoreOptions,
} from '../../../../src/counters/redis/redis-options.ts';
import {
  allOrNothingGroup,
  group,
  readings,
  sendCharge,
  sendGroups,
  stopGroup,
} from '../../../contract/charges.ts';
import { type RedisServer, startRedis } from '../../../support/redis/redis-server.ts';
import { createStore, expireStartAfterError, listCounterKeys } from '../fixture.ts';

const page = readFileSync(new URL('../../../../docs/guides/redis.md', import.meta.url), 'utf8');
const [line = ''] = /^ACL SETUSER .*\+evalsha.*$/m.exec(page) ?? [];
const [userName = '', ...rules] = line.split(' ').slice(2);
const LOGIN = { username: userName, password: 'password' };
const PREFIX = 'weir:';
const BUCKET = createMeteredWindow(Unit.HOUR, 1, {
  algorithm: 'token_bucket',
  requests: 9,
  capacity: 9,
});

async function grant(server: RedisServer, permissions: readonly string[]): Promise<Redis> {
  const admin = new Redis(server.port, { retryStrategy: () => null });
  admin.on('error', () => {});
  onTestFinished(() => admin.disconnect());
  await admin.acl('SETUSER', userName, 'reset', ...permissions);
  return admin;
}

async function open(server: RedisServer, options: Partial<RedisStoreOptions> = {}) {
  const { store } = createStore(server.port, { keyPrefix: PREFIX, ...LOGIN, ...options });
  await store.start();
  return store;
}

/** Sends every kind of charge: hits, refunds, peeks, dependent groups, request IDs and token buckets. */
async function chargeAllKinds(store: RedisCounterStore): Promise<readonly string[]> {
  const key = `${PREFIX}k`;
  const groups = [
    group({ key, hits: 3 }),
    group({ key, hits: 1, isRefund: true }),
    group({ key, hits: 0 }),
    allOrNothingGroup({ key, hits: 1 }, { key: `${PREFIX}m`, hits: 1 }),
    { ...group({ key, hits: 1 }), requestId: 'r1' },
  ];
  const charged = await sendGroups(store, groups);
  const bucketCharge = { key: `${PREFIX}b`, window: BUCKET };
  const metered = [await sendCharge(store, bucketCharge), await sendCharge(store, bucketCharge)];
  return [...readings(charged).flat(), ...metered];
}

describe.each(['exact', 'reference'] as const)('with %s keys', (keyFormat) => {
  test('the documented permissions are sufficient', async () => {
    await using server = await startRedis();
    const admin = await grant(server, rules);
    const store = await open(server, { keyFormat });
    const seen = await chargeAllKinds(store);
    expect(seen.filter((reading) => !reading.includes('>'))).toEqual([]);
    await admin.script('FLUSH');
    expect((await chargeAllKinds(store)).every((reading) => reading.includes('>'))).toBe(true);
    const log = (await admin.call('ACL', 'LOG')) as unknown[];
    expect(log).toEqual([]);
  });
});

test('the documented user cannot access keys with another prefix', async () => {
  await using server = await startRedis();
  await grant(server, rules);
  const store = await open(server);
  expect(await sendCharge(store, { key: 'other' })).toBe('refused');
});

/** These are needed only at window boundaries, for TTL repair, or with reference-format keys. */
const RARE = ['+del', '+pttl', '+expire'];
const commands = rules.filter((rule) => rule.startsWith('+') && !RARE.includes(rule));
test.each(commands)('the ACL log shows a denial without %s', async (command) => {
  await using server = await startRedis();
  // Deny the command instead of omitting it, so that the documented rules stay intact.
  const admin = await grant(server, [...rules, command.replace('+', '-')]);
  const store = await open(server);
  await admin.script('FLUSH');
  await chargeAllKinds(store);
  const log = JSON.stringify(await admin.call('ACL', 'LOG'));
  expect(log).toContain(command.slice(1));
});

const REQUIRED_FOR_EXPIRY: [string, 'exact' | 'reference'][] = [
  ['+pexpireat', 'exact'],
  ['+expire', 'reference'],
  ['+set', 'exact'],
  ['+set', 'reference'],
];
test.each(REQUIRED_FOR_EXPIRY)(
  'without %s, no counter is left behind with %s keys',
  async (permission, keyFormat) => {
    await using server = await startRedis();
    const admin = await grant(server, [...rules, permission.replace('+', '-')]);
    const seen: string[] = [];
    const onEvent = (event: RedisEvent) => seen.push(event.row?.name ?? event.kind);
    const store = await open(server, { keyFormat, keyPrefix: PREFIX, onEvent });
    const key = `${PREFIX}k`;
    const groups = await sendGroups(store, [
      group({ key, hits: 3 }),
      allOrNothingGroup({ key: `${PREFIX}m` }),
      stopGroup({ key: `${PREFIX}n` }, { key: `${PREFIX}o` }),
    ]);
    expect(readings(groups)).toEqual([['refused'], ['refused'], ['refused']]);
    expect(seen).toContain('noperm');
    expect(await listCounterKeys(admin, PREFIX)).toEqual([]);
  },
);

test('without +set, refunds are not applied either', async () => {
  await using server = await startRedis();
  const admin = await grant(server, [...rules, '-set']);
  const store = await open(server);
  await admin.set(`${PREFIX}k`, 5, 'EX', 60);
  expect(await sendCharge(store, { key: `${PREFIX}k`, isRefund: true })).toBe('refused');
  expect(await admin.get(`${PREFIX}k`)).toBe('5');
});

test('callRejectedAt is set by a denied charge and cleared by a successful one', async () => {
  await using server = await startRedis();
  await grant(server, rules);
  const pool = new PoolCounts();
  const store = await open(server, { pool });
  expect(await sendCharge(store, { key: 'elsewhere' })).toBe('refused');
  expect(pool.callRejectedAt).toBeGreaterThan(0);
  expect(await sendCharge(store, { key: `${PREFIX}k` })).toBe('0>1');
  expect(pool.callRejectedAt).toBe(-Infinity);
});

test('selecting a database requires +select', async () => {
  await using server = await startRedis();
  const admin = await grant(server, rules);
  const denied = createStore(server.port, { ...LOGIN, db: 2, startMaxMs: 2000 });
  await expect(expireStartAfterError(denied.store, 2000, denied.events)).rejects.toThrow(
    /NOPERM .*select/,
  );
  await denied.store.close();
  await admin.acl('SETUSER', userName, '+select');
  const store = await open(server, { db: 2 });
  expect(await sendCharge(store, { key: `${PREFIX}k` })).toBe('0>1');
  await admin.select(2);
  expect(await admin.get(`${PREFIX}k`)).toBe('1');
});

test('a missing database fails the start instead of falling back to database 0', async () => {
  await using server = await startRedis({ args: ['--databases', '1'] });
  const { store, events } = createStore(server.port, { db: 5, startMaxMs: 2000 });
  await expect(expireStartAfterError(store, 2000, events)).rejects.toThrow(
    /DB index is out of range/,
  );
  expect(store.isHealthy).toBe(false);
});
