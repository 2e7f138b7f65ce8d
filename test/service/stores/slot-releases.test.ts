/** Concurrency slots when a Redis call times out: each slot is released exactly once. */
import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { createConcurrencyWindow } from '../../../src/core/rules/window.ts';
import { createRedisStore } from '../../../src/service/stores/redis-store.ts';
import { allOrNothingGroup, group, sendCharge, sendGroups } from '../../contract/charges.ts';
import { Gate } from '../../support/gate.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { createTestLogger } from '../../support/test-logger.ts';
import { until } from '../../support/waiting.ts';

const SLOT = {
  key: 'slots',
  window: createConcurrencyWindow(3_600_000, 9),
  limit: 9,
  failureMode: 'local',
} as const;
/** Kept in the second Redis, and always over its limit. */
const EXHAUSTED = { key: 'rate', unit: Unit.SECOND, limit: 0, failureMode: 'local' } as const;

/** Two Redis servers behind gates that can delay their replies. Another request holds 1 slot throughout. */
async function startStore() {
  const stack = new AsyncDisposableStack();
  const [redis, perSecondRedis] = [stack.use(await startRedis()), stack.use(await startRedis())];
  const gate = stack.use(await Gate.open(redis.port));
  const perSecondGate = stack.use(await Gate.open(perSecondRedis.port));
  const settings = parseTestSettings({
    REDIS_SOCKET_TYPE: 'tcp',
    REDIS_URL: `127.0.0.1:${gate.port}`,
    REDIS_TIMEOUT: '10s',
    REDIS_PERSECOND: 'true',
    REDIS_PERSECOND_SOCKET_TYPE: 'tcp',
    REDIS_PERSECOND_URL: `127.0.0.1:${perSecondGate.port}`,
    REDIS_PERSECOND_TIMEOUT: '10s',
  });
  const { guard, close } = createRedisStore(settings, {
    logger: createTestLogger().logger,
    audit: () => {},
  });
  stack.defer(close);
  await guard.start();
  const admin = new Redis(redis.port);
  stack.defer(() => admin.disconnect());
  await sendGroups(guard, [group(SLOT)]);
  const countSlots = () => sendCharge(guard, { ...SLOT, hits: 0 });
  return {
    guard,
    gate,
    perSecondGate,
    admin,
    countSlots,
    waitForSlots: (count: number) => until(countSlots, (text) => text === `${count}>${count}`),
    waitForReplay: () => expect.poll(() => guard.replay.entries).toBe(0),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

const soon = (): number => performance.now() + 500;

test('a slot that Redis grants after the timeout is released', async () => {
  await using store = await startStore();
  const late = { ...allOrNothingGroup(SLOT), deadlineMs: soon() };
  await Promise.all([store.gate.hold(), sendGroups(store.guard, [late])]);
  expect(late.charges[0]?.degraded).toBe('timeout');
  store.gate.release();
  await store.waitForSlots(1);
  await sendGroups(store.guard, [
    group({ ...SLOT, isRefund: true, slot: late.charges[0]?.slot ?? 0 }),
  ]);
  expect(await store.countSlots()).toBe('1>1');
});

test.each([
  ['after Redis applied it', soon],
  ['before it was sent', () => performance.now()],
])('a release that times out %s frees exactly 1 slot', async (_name, deadline) => {
  await using store = await startStore();
  const taken = allOrNothingGroup(SLOT);
  await sendGroups(store.guard, [taken]);
  const slot = taken.charges[0]?.slot ?? 0;
  const release = { ...group({ ...SLOT, isRefund: true, slot }), deadlineMs: deadline() };
  void store.gate.hold();
  await sendGroups(store.guard, [release]);
  expect(release.charges[0]?.degraded).toBe('timeout');
  store.gate.release();
  await store.waitForReplay();
  expect(await store.countSlots()).toBe('1>1');
});

test('a slot of a request that another Redis rejects is released even if the first attempt fails', {
  tags: 'slow',
}, async () => {
  await using store = await startStore();
  void store.perSecondGate.hold();
  const rejected = sendGroups(store.guard, [allOrNothingGroup(SLOT, EXHAUSTED)]);
  await store.waitForSlots(2);
  await store.admin.call('ACL', 'SETUSER', 'default', '-@scripting');
  store.perSecondGate.release();
  await rejected;
  await until(
    () => store.admin.info('errorstats'),
    (text) => text.includes('NOPERM'),
  );
  await store.admin.call('ACL', 'SETUSER', 'default', '+@scripting');
  await store.waitForSlots(1);
  await store.waitForReplay();
  expect(await store.countSlots()).toBe('1>1');
});
