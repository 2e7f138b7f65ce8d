/** A script call can start in one window and run on after that window has ended. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { type ChargeGroup, COUNT_MAX } from '../../../src/limiter/counter-store.ts';
import {
  allOrNothingGroup,
  group,
  readings,
  sendGroups,
  stopGroup,
} from '../../contract/charges.ts';
import { type Fixture, startFixture } from './fixture.ts';
import { chargeAt } from './timed-script.ts';

/** The script starts at this time. By the server's clock, the window is over when the first command runs. */
const STARTED_AT = Date.UTC(2020, 0, 1, 12, 0, 0, 990);
const SECOND = { key: 'second', unit: Unit.SECOND, limit: 5 };
const DAY = { key: 'day', unit: Unit.DAY, limit: 1000 };

let fixture: Fixture;
beforeAll(async () => {
  fixture = await startFixture();
});
afterAll(() => fixture[Symbol.asyncDispose]());

const repeat = (create: () => ChargeGroup): ChargeGroup[] => Array.from({ length: 40 }, create);

test.each<[string, () => ChargeGroup[]]>([
  ['all-or-nothing requests', () => repeat(() => allOrNothingGroup(SECOND, DAY))],
  ['requests that stop when over', () => repeat(() => stopGroup(SECOND, DAY))],
  [
    'charges, refunds and reads',
    () => [
      group({ ...SECOND, hits: 4 }),
      group({ ...SECOND, isRefund: true }),
      group(SECOND),
      allOrNothingGroup({ ...SECOND, hits: 9, isRefund: true }),
      allOrNothingGroup({ ...SECOND, hits: 5 }),
      allOrNothingGroup({ ...SECOND, hits: 0, requiresQuota: true }),
    ],
  ],
  ['saturating charges', () => repeat(() => stopGroup({ ...SECOND, hits: COUNT_MAX }))],
])('counts %s in the window in which the call started', async (_, createGroups) => {
  const groups = createGroups();
  await chargeAt(fixture.redis, groups, STARTED_AT);
  const memory = new MemoryCounterStore({ now: () => STARTED_AT });
  expect(readings(groups)).toEqual(readings(await sendGroups(memory, createGroups())));
  expect(await fixture.redis.keys('*')).toEqual([]);
});
