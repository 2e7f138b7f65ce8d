/** Tests counting without scripts. A Redis with EVAL removed stands in for a proxy that doesn't support it. */
import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { Unit } from '../../../../src/core/rules/unit.ts';
import { createMeteredWindow } from '../../../../src/core/rules/window.ts';
import {
  createProxiedStore,
  type ProxiedStore,
} from '../../../../src/counters/redis/proxy/proxied-store.ts';
import type { RedisStoreOptions } from '../../../../src/counters/redis/redis-options.ts';
import {
  allOrNothingGroup,
  group,
  readGroup,
  readings,
  sendCharge,
  sendGroups,
} from '../../../contract/charges.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';
import { buildStoreOptions } from '../fixture.ts';

const NO_SCRIPTS = ['EVAL', 'EVALSHA', 'SCRIPT'].flatMap((name) => ['--rename-command', name, '']);
const DAY_S = 86_400;

type FixtureOptions = Partial<RedisStoreOptions> & { readonly isProxy?: boolean };

async function startFixture({ isProxy = false, ...overrides }: FixtureOptions = {}) {
  const server = await startRedis({ args: NO_SCRIPTS });
  const { options, events } = buildStoreOptions(server.port, {
    expirationJitterMaxSeconds: 0,
    ...overrides,
  });
  const stores = Array.from({ length: 3 }, () => createProxiedStore(options, isProxy).store);
  await Promise.all(stores.map((store) => store.start()));
  const redis = new Redis(server.port);
  return {
    stores,
    store: stores[0] as ProxiedStore,
    events,
    redis,
    [Symbol.asyncDispose]: async () => {
      redis.disconnect();
      await Promise.all(stores.map((store) => store.close()));
      await server.stop();
    },
  };
}

test.each([
  ['with detection', {}],
  ['with type PROXY', { isProxy: true }],
  ['with reference keys', { keyFormat: 'reference' }],
] as const)('three stores share their counters and report the fallback: %s', async (_, options) => {
  await using fixture = await startFixture(options);
  const charges = Array.from({ length: 30 }, (_item, turn) =>
    sendCharge(fixture.stores[turn % 3] as ProxiedStore, { key: 'k_' }),
  );
  const counts = Array.from({ length: 30 }, (_item, before) => `${before}>${before + 1}`);
  expect(new Set(await Promise.all(charges))).toEqual(new Set(counts));
  const events = fixture.events.map(({ kind, row }) => row?.name ?? kind);
  expect(events.toSorted()).toEqual([...Array(3).fill('ready'), ...Array(3).fill('scriptless')]);
});

test('uses the same key name and TTL as envoyproxy/ratelimit', async () => {
  await using fixture = await startFixture({ keyFormat: 'reference' });
  const { store } = fixture;
  const start = (time: number): number => Math.floor(time / 1000 / DAY_S) * DAY_S;
  const earliest = start(Date.now());
  expect(await sendCharge(store, { key: 'shop_user_ann_', unit: 4 })).toBe('0>1');
  const [key = ''] = await fixture.redis.keys('*');
  expect([earliest, start(Date.now())].map((window) => `shop_user_ann_${window}`)).toContain(key);
  expect(await fixture.redis.ttl(key)).toBeGreaterThan(DAY_S - 60);
});

test('stops a refund at 0, and creates no key for a peek', async () => {
  await using fixture = await startFixture();
  const { store } = fixture;
  expect(await sendCharge(store, { key: 'k', hits: 0 })).toBe('0>0');
  expect(await fixture.redis.keys('*')).toEqual([]);
  expect(await sendCharge(store, { key: 'k', hits: 3 })).toBe('0>3');
  expect(await sendCharge(store, { key: 'k', hits: 5, isRefund: true })).toBe('3>0');
  expect(await sendCharge(store, { key: 'k' })).toBe('0>1');
});

test('refunds an all-or-nothing group that exceeds a limit', async () => {
  await using fixture = await startFixture();
  const { store } = fixture;
  const first = { key: 'one', limit: 2 };
  const second = { key: 'other', limit: 1 };
  expect(await readGroup(store, allOrNothingGroup(first, second))).toEqual(['0>1', '0>1']);
  // The exceeded charge reads as if it had been applied.
  expect(await readGroup(store, allOrNothingGroup(first, second))).toEqual(['1>1', '1>2']);
  const counts = () =>
    sendGroups(store, [group({ key: 'one', hits: 0 }, { key: 'other', hits: 0 })]);
  await expect.poll(async () => String(readings(await counts()))).toBe('1>1,1>1');
  expect(await readGroup(store, allOrNothingGroup(second))).toEqual(['1>2']);
  await expect.poll(async () => String(readings(await counts()))).toBe('1>1,1>1');
});

test('fails a limit that needs scripts with a clear error, and counts the others', async () => {
  await using fixture = await startFixture();
  const { store } = fixture;
  const meter = { algorithm: 'token_bucket', requests: 1, capacity: 1 } as const;
  const bucket = group({ key: 'b', window: createMeteredWindow(Unit.HOUR, 1, meter) });
  const groups = await sendGroups(store, [bucket, group({ key: 'k_' })]);
  expect(bucket.failure?.text).toMatch(
    /^redis: token_bucket, sliding_window and concurrent need Lua scripts/,
  );
  expect(readings(groups)).toEqual([['refused'], ['0>1']]);
});
