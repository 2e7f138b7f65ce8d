/** Charging in stages gives the readings and counts of one atomic store, and never charges a lockout counter in vain. */
import { expect, test } from 'vitest';
import { NO_LIMIT } from '../../src/core/rules/limit.ts';
import { Unit } from '../../src/core/rules/unit.ts';
import { EPOCH_CALENDAR } from '../../src/core/rules/window.ts';
import { createInternalCharge, createInternalGroup } from '../../src/counters/groups.ts';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import { LockoutsLastStore } from '../../src/counters/split/lockouts-last.ts';
import { RollbackSender } from '../../src/counters/split/rollback.ts';
import {
  type Charge,
  type ChargeGroup,
  ChargePolicy,
  type CounterStore,
} from '../../src/limiter/counter-store.ts';
import { testRounds } from '../support/runner/rounds.ts';
import { fc } from '../support/seeded.ts';

/** By key. */
const LOCKOUTS_MS = [0, 0, 1000, 5000];
const LONGEST = String(LOCKOUTS_MS.length - 1);
const now = () => 0;

function createCharge(key: number, hits: number): Charge {
  const limit = {
    ...NO_LIMIT,
    capacity: 4 + key,
    window: EPOCH_CALENDAR.getWindow(Unit.HOUR),
    lockoutMs: LOCKOUTS_MS[key] ?? 0,
  };
  const charge = createInternalCharge({ key: String(key) }, limit, Math.abs(hits));
  return Object.assign(charge, { isRefund: hits < 0, isBinding: true });
}

function createStaged(charge: CounterStore['charge']): CounterStore {
  const inner = Object.assign(new MemoryCounterStore({ now }), { charge });
  return new LockoutsLastStore({
    inner,
    findShard: ({ key }) => key,
    rollbacks: new RollbackSender(),
    monotonic: now,
  });
}

function send(store: CounterStore, charges: readonly Charge[], policy: ChargePolicy): ChargeGroup {
  const group = { ...createInternalGroup(charges), policy };
  store.charge([group], { onComplete: () => {} });
  return group;
}

for (const policy of ['ALL_OR_NOTHING', 'STOP_WHEN_OVER'] as const)
  testRounds(`${policy} matches an atomic store`, { short: 15, long: 100 }, async (numRuns) => {
    const request = fc.uniqueArray(fc.tuple(fc.nat(3), fc.integer({ min: -1, max: 3 })), {
      selector: ([key]) => key,
      minLength: 1,
    });
    await fc.assert(
      fc.property(fc.array(request, { minLength: 10, maxLength: 30 }), (requests) => {
        const [atomic, shards] = [new MemoryCounterStore({ now }), new MemoryCounterStore({ now })];
        const refunded: string[] = [];
        const staged = createStaged((groups, listener) => {
          for (const { charges, deadlineMs } of groups)
            if (deadlineMs > 0) refunded.push(...charges.map(({ key }) => key));
          shards.charge(groups, listener);
        });
        for (const charges of requests) {
          const read = (store: CounterStore) =>
            send(
              store,
              charges.map(([key, hits]) => createCharge(key, hits)),
              ChargePolicy[policy],
            ).charges.map(({ before, after }) => [before, after]);
          expect(read(staged)).toEqual(read(atomic));
        }
        expect(refunded).not.toContain(LONGEST);
      }),
      { numRuns },
    );
  });

test.each([0, 3])(
  'an all-or-nothing request counts nothing if the shard of counter %i fails',
  (failing) => {
    const shards = new MemoryCounterStore({ now });
    const staged = createStaged((groups, listener) => {
      const [group] = groups as [ChargeGroup];
      if (group.charges[0]?.key === String(failing)) {
        group.failure = { code: 'unavailable', text: 'down' };
        listener.onComplete(groups);
      } else shards.charge(groups, listener);
    });
    const { failure } = send(
      staged,
      [createCharge(0, 1), createCharge(3, 1)],
      ChargePolicy.ALL_OR_NOTHING,
    );
    expect(failure?.parts?.flatMap(({ charges }) => charges)).toHaveLength(2);
    const { charges } = send(shards, [createCharge(0, 0), createCharge(3, 0)], ChargePolicy.ALL);
    expect(charges.map(({ after }) => after)).toEqual([0, 0]);
  },
);
