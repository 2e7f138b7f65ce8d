/** After the Redis clock steps back, the counters that it created expire too late. */
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { ChargeGroup } from '../../../src/limiter/counter-store.ts';
import { allOrNothingGroup, group, sendGroups, type TestCharge } from '../../contract/charges.ts';
import { describeWithMovedClock } from '../../support/programs.ts';
import { startFakeClockRedis } from '../../support/redis/fake-clock-redis.ts';
import { openStore } from './fixture.ts';

const START = Date.UTC(2031, 0, 1, 12, 0, 0, 500);
const HOUR_MS = 3_600_000;
const LIMIT = { unit: Unit.SECOND, limit: 3 };
const USERS = Array.from({ length: 10 }, (_, index) => `user=${index}`);

type CreateGroup = (charge: TestCharge) => ChargeGroup;

describeWithMovedClock('with a Redis clock that steps back', (faketime) => {
  async function start(createGroup: CreateGroup) {
    const redis = await startFakeClockRedis(faketime, START);
    const opened = await openStore({ port: redis.server.port, monotonic: () => 0 });
    /** Sends one request per user, and returns the count that each one saw. */
    const sendAt = async (time: number): Promise<number[]> => {
      redis.moveTo(time);
      // The call after a step forward is late, and tells the store the new time.
      await sendGroups(opened.store, [group({ key: 'clock', hits: 0 })]);
      const groups = USERS.map((key) => createGroup({ key, ...LIMIT }));
      await sendGroups(opened.store, groups);
      return groups.map(({ charges }) => charges[0]?.after as number);
    };
    const close = async (): Promise<void> => {
      await opened[Symbol.asyncDispose]();
      await redis[Symbol.asyncDispose]();
    };
    return { sendAt, [Symbol.asyncDispose]: close };
  }

  const KINDS: [string, CreateGroup][] = [
    ['additions', (charge) => group(charge)],
    ['calls with a read', (charge) => group(charge, { key: 'other', hits: 0 })],
    ['all-or-nothing requests', (charge) => allOrNothingGroup(charge)],
  ];

  test.each(KINDS.flatMap((kind) => [1, 4].map((hits) => [hits, ...kind] as const)))(
    'after %i hits, %s under the limit all pass, and the limit still holds',
    async (hits, _, createGroup) => {
      await using scene = await start(createGroup);
      for (let hit = 0; hit < hits; hit += 1) await scene.sendAt(START + HOUR_MS);
      const counts: number[] = [];
      for (let second = 0; second < 30; second += 1)
        counts.push(...(await scene.sendAt(START + second * 1000)));
      expect(counts.filter((count) => count <= LIMIT.limit)).toHaveLength(300);
      for (const count of [1, 2, 3, 4])
        expect(await scene.sendAt(START + 30_000)).toEqual(USERS.map(() => count));
    },
  );

  test.each(KINDS)('by less than a window, %s keep their counts', async (_, createGroup) => {
    await using scene = await start(createGroup);
    for (let hit = 0; hit < 3; hit += 1) await scene.sendAt(START);
    expect(await scene.sendAt(START - 600)).toEqual(USERS.map(() => 4));
  });
});
