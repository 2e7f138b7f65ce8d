/** Checks that the ACL permissions that the guide of 0.8.0 listed for counting are both sufficient and necessary. */
import { Redis } from 'ioredis';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Unit } from '../../../../src/core/rules/unit.ts';
import { PoolCounts } from '../../../../src/counters/redis/connection/pool-counts.ts';
import type { RedisCounterStore } from '../../../../src/counters/redis/redis-counter-store.ts';
import type {
  RedisEvent,
  RedisStoreOptions,
} from '../../../../src/counters/redis/redis-options.ts';
import {
  allOrNothingGroup,
  createMeter,
  group,
  readings,
  sendCharge,
  sendGroups,
  stopGroup,
} from '../../../contract/charges.ts';
import { COUNTING_RULES } from '../../../support/docs/redis-user.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';
import { createStore, expireStartAfterError, listCounterKeys } from '../fixture.ts';

const [userName, rules] = ['weir', COUNTING_RULES];
const LOGIN = { username: userName, password: 'password' };
const PREFIX = 'weir:';
const BUCKET = createMeter('token_bucket', 9, Unit.HOUR);

/** Starts a Redis with the documented user, to whose rules `changes` are added. */
async function startServer(...changes: string[]) {
  const server = await startRedis();
  onTestFinished(() => server[Symbol.asyncDispose]());
  const { port } = server;
  const admin = new Redis(port, { retryStrategy: () => null });
  admin.on('error', () => {});
  onTestFinished(() => admin.disconnect());
  await admin.acl('SETUSER', userName, 'reset', ...rules, ...changes);
  const open = async (options: Partial<RedisStoreOptions> = {}) => {
    const { store } = createStore(port, { keyPrefix: PREFIX, ...LOGIN, ...options });
    await store.start();
    return store;
  };
  return { port, admin, open };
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
    const { admin, open } = await startServer();
    const store = await open({ keyFormat });
    const seen = await chargeAllKinds(store);
    expect(seen.filter((reading) => !reading.includes('>'))).toEqual([]);
    await admin.script('FLUSH');
    expect((await chargeAllKinds(store)).every((reading) => reading.includes('>'))).toBe(true);
    const log = (await admin.call('ACL', 'LOG')) as unknown[];
    expect(log).toEqual([]);
  });
});

test('the documented user cannot access keys with another prefix', async () => {
  const { open } = await startServer();
  const store = await open();
  expect(await sendCharge(store, { key: 'other' })).toBe('refused');
});

/** These are needed only at window boundaries, for TTL repair, or with reference-format keys. */
const RARE = ['+del', '+pttl', '+expire'];
const commands = rules.filter((rule) => rule.startsWith('+') && !RARE.includes(rule));
test.each(commands)('the ACL log shows a denial without %s', async (command) => {
  // Deny the command instead of omitting it, so that the documented rules stay intact.
  const { admin, open } = await startServer(command.replace('+', '-'));
  const store = await open();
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
    const { admin, open } = await startServer(permission.replace('+', '-'));
    const seen: string[] = [];
    const onEvent = (event: RedisEvent) => seen.push(event.row?.name ?? event.kind);
    const store = await open({ keyFormat, keyPrefix: PREFIX, onEvent });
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
  const { admin, open } = await startServer('-set');
  const store = await open();
  await admin.set(`${PREFIX}k`, 5, 'EX', 60);
  expect(await sendCharge(store, { key: `${PREFIX}k`, isRefund: true })).toBe('refused');
  expect(await admin.get(`${PREFIX}k`)).toBe('5');
});

test('callRejectedAt is set by a denied charge and cleared by a successful one', async () => {
  const { open } = await startServer();
  const pool = new PoolCounts();
  const store = await open({ pool });
  expect(await sendCharge(store, { key: 'elsewhere' })).toBe('refused');
  expect(pool.callRejectedAt).toBeGreaterThan(0);
  expect(await sendCharge(store, { key: `${PREFIX}k` })).toBe('0>1');
  expect(pool.callRejectedAt).toBe(-Infinity);
});

test('selecting a database requires +select', async () => {
  const { port, admin, open } = await startServer();
  const denied = createStore(port, { ...LOGIN, db: 2, startMaxMs: 2000 });
  await expect(expireStartAfterError(denied.store, 2000, denied.events)).rejects.toThrow(
    /NOPERM .*select/,
  );
  await denied.store.close();
  await admin.acl('SETUSER', userName, '+select');
  const store = await open({ db: 2 });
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
