/** Concurrency slots must be released even if their requests end while Redis rejects writes. */
import type { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { Unit } from '../../../../src/core/rules/unit.ts';
import { createConcurrencyWindow } from '../../../../src/core/rules/window.ts';
import type { GuardedCounterStore } from '../../../../src/counters/guarded/guarded-counter-store.ts';
import type { Charge, StoreFailure } from '../../../../src/limiter/counter-store.ts';
import { allOrNothingGroup, sendGroups, type TestCharge } from '../../../contract/charges.ts';
import { pause } from '../../../support/child.ts';
import { freePort } from '../../../support/free-ports.ts';
import { createGuard } from '../../guarded/create-guard.ts';
import { type Fixture, startFixture } from '../fixture.ts';

const SLOTS = 20;
const SLOT_CHARGE: TestCharge = {
  key: 'places',
  window: createConcurrencyWindow(3_600_000, SLOTS),
  limit: SLOTS,
  failureMode: 'local',
};
const YEARLY: TestCharge = { key: 'yearly', unit: Unit.YEAR, limit: 1000, failureMode: 'local' };

const causes = {
  'is full': {
    begin: (redis: Redis) => redis.config('SET', 'maxmemory', '1'),
    end: (redis: Redis) => redis.config('SET', 'maxmemory', '0'),
  },
  'has become a replica': {
    begin: async (redis: Redis) => redis.replicaof('127.0.0.1', await freePort()),
    end: (redis: Redis) => redis.replicaof('NO', 'ONE'),
  },
  'has the wrong type under another key': {
    begin: (redis: Redis) => redis.multi().del('yearly').hset('yearly', 'a', '1').exec(),
    end: (redis: Redis) => redis.del('yearly'),
  },
};

const guardStore = ({ store }: Fixture) =>
  createGuard(store, Date.now, { monotonic: () => performance.now() });

/** Acquires or releases a slot, which must be the first charge. */
async function chargeSlot(
  guard: GuardedCounterStore,
  ...charges: TestCharge[]
): Promise<{ slot: Charge; failure: StoreFailure | null; isAllowed: boolean }> {
  const request = allOrNothingGroup(...charges);
  await sendGroups(guard, [request]);
  const isAllowed = request.charges.every(({ after, limit }) => after <= limit.capacity);
  return { slot: request.charges[0] as Charge, failure: request.failure, isAllowed };
}

async function acquireAll(guard: GuardedCounterStore, ...charges: TestCharge[]): Promise<number[]> {
  const slots: number[] = [];
  for (let taken = 0; taken < SLOTS; taken += 1) {
    slots.push((await chargeSlot(guard, ...charges)).slot.slot ?? 0);
  }
  expect(await chargeSlot(guard, ...charges)).toMatchObject({ isAllowed: false });
  return slots;
}

test.each(Object.entries(causes))(
  'when Redis %s, releases are replayed later and free each slot once',
  async (_, { begin, end }) => {
    await using fixture = await startFixture();
    const guard = guardStore(fixture);
    const slots = await acquireAll(guard, SLOT_CHARGE, YEARLY);
    await begin(fixture.redis);
    // Stagger the releases, so that some are in flight if the store reconnects.
    const releases = slots.map(async (slot, turn) => {
      await pause(turn);
      const otherCharge = { ...YEARLY, isRefund: true, hits: 0 };
      const release = { ...SLOT_CHARGE, isRefund: true, slot };
      expect((await chargeSlot(guard, release, otherCharge)).failure).toBeNull();
    });
    await Promise.all(releases);
    await end(fixture.redis);
    await expect.poll(() => guard.replay.entries).toBe(0);
    expect(guard.replay.unknownHits).toBe(0);
    await expect.poll(() => fixture.store.isHealthy).toBe(true);
    await acquireAll(guard, SLOT_CHARGE, YEARLY);
  },
);

test.each(['open', 'local'] as const)(
  'while Redis is full, failure mode %s allows one request per released slot',
  async (failureMode) => {
    await using fixture = await startFixture();
    const guard = guardStore(fixture);
    const slotCharge = { ...SLOT_CHARGE, failureMode };
    const [slot = 0] = await acquireAll(guard, slotCharge);
    await fixture.redis.config('SET', 'maxmemory', '1');
    expect(await chargeSlot(guard, slotCharge)).toMatchObject({
      isAllowed: false,
      slot: { degraded: null },
    });
    await chargeSlot(guard, { ...slotCharge, isRefund: true, slot });
    expect(await chargeSlot(guard, slotCharge)).toMatchObject({
      isAllowed: true,
      slot: { degraded: 'refused' },
    });
  },
);
