/** Reference-format keys don't contain the unit, but two units of one descriptor must count separately. */
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { group, readings, sendGroups } from '../../contract/charges.ts';
import { listCounterKeys, startFixture } from './fixture.ts';

test('keeps two counters for a descriptor charged with two units in one batch', async () => {
  // Avoid the start of an hour, when the keys of the two units are equal.
  await using fixture = await startFixture({
    keyFormat: 'reference',
    now: () => 1_800_000_000_000 + 7e5,
  });
  const groups = [
    group({ key: 'd_k_v_', unit: Unit.MINUTE }, { key: 'd_k_v_', unit: Unit.HOUR }),
    group({ key: 'd_k_v_', unit: Unit.HOUR }),
  ];
  expect(readings(await sendGroups(fixture.store, groups))).toEqual([['0>1', '0>1'], ['1>2']]);
  expect((await listCounterKeys(fixture.redis)).length).toBe(2);
});
