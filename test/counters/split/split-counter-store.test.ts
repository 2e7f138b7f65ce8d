import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { createPerSecondSplit } from '../../../src/counters/split/split-counter-store.ts';
import { group, readings, sendCharge, sendGroups } from '../../contract/charges.ts';

test('stores only per-second limits in the second store', async () => {
  const [main, perSecond] = [0, 1].map(() => new MemoryCounterStore({ now: () => 0 })) as [
    MemoryCounterStore,
    MemoryCounterStore,
  ];
  const store = createPerSecondSplit({ main, perSecond, monotonic: () => 0 });
  expect(store.name).toBe('memory');
  const units = [Unit.SECOND, Unit.MINUTE, Unit.HOUR, Unit.DAY, Unit.WEEK, Unit.MONTH, Unit.YEAR];
  const charges = units.map((unit) => ({ key: `u${unit}`, unit }));
  expect(readings(await sendGroups(store, [group(...charges)]))).toEqual([units.map(() => '0>1')]);
  for (const fields of charges) {
    const [owner, other] = fields.unit === Unit.SECOND ? [perSecond, main] : [main, perSecond];
    // oxlint-disable-next-line no-await-in-loop
    expect(await sendCharge(owner, { ...fields, hits: 0 })).toBe('1>1');
    // oxlint-disable-next-line no-await-in-loop
    expect(await sendCharge(other, { ...fields, hits: 0 })).toBe('0>0');
  }
});
