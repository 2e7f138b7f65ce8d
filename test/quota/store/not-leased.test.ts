/** Covers the charges that the leased store passes to its inner store. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { LeasedCounterStore } from '../../../src/quota/store/leased-counter-store.ts';
import { buildGroup, charge, chargeSync, group, readings } from '../../contract/charges.ts';
import { perMinute } from './leased-charges.ts';
import { createStandalone, LeasedFleet } from './leased-fleet.ts';

describe('an unleased charge', () => {
  test('goes to the inner store unchanged', async () => {
    const { lead } = createStandalone();
    const groups = [group({ key: 'x' }), group({ key: 'x' }, { key: 'y' })];
    expect(readings(await lead.charge(...groups))).toEqual([['0>1'], ['1>2', '0>1']]);
    expect(readings(await lead.charge(group({ key: 'x' })))).toEqual([['2>3']]);
    expect(await lead.charge()).toEqual([]);
  });

  test.each([
    ['an oversized key', 'k'.repeat(600)],
    ['a key with a lone surrogate', '\ud800'],
  ])('is counted in the inner store if it has %s', async (_, key) => {
    const { lead } = createStandalone();
    expect(readings(await lead.charge(group(perMinute({ key }))))).toEqual([['0>1']]);
    expect(readings(await lead.charge(group(perMinute({ key }), { key: 'x' })))).toEqual([
      ['1>2', '0>1'],
    ]);
    expect(lead.store.counts.results.untracked).toBe(2);
  });

  test('includes a leased limit in a local-only group', async () => {
    const { fleet, lead } = createStandalone();
    await lead.charge(group(perMinute({ hits: 0 })));
    const localGroup = buildGroup([charge(perMinute())], { isForcedLocal: true });
    fleet.spend('lead', 'a', 5);
    fleet.renew('lead');
    expect(readings(await lead.charge(localGroup))).toEqual([['0>1']]);
    expect(fleet.queries).toHaveLength(0);
    expect(lead.memory.keyCount).toBe(1);
  });

  test('is rejected by the inner store if it has no unit', async () => {
    const { lead } = createStandalone();
    expect(readings(await lead.charge(group(perMinute({ unit: Unit.UNKNOWN }))))).toEqual([
      ['refused'],
    ]);
  });
});

test('counts limits in the inner store once the replica tracks too many', async () => {
  const { fleet, lead } = createStandalone();
  for (let index = 0; index < 1024; index += 1)
    fleet.track(`k${index}`, { kind: 'count', limit: 5, unit: 2 }, 'lead');
  expect(readings(await lead.charge(group(perMinute())))).toEqual([['0>1']]);
  expect(lead.store.counts.results.untracked).toBe(1);
});

test("reports the inner store's name and health", async () => {
  const { store } = new LeasedFleet('lead').replica('lead');
  store.onHealth(() => {});
  await store.start();
  expect([store.name, store.isHealthy]).toEqual(['memory', true]);
  await store.close();
});

test('has metrics before any limit is leased', () => {
  const store = new LeasedCounterStore(new MemoryCounterStore({ now: () => 0 }));
  expect(store.counts.queries).toBe(0);
  expect([store.localHits, store.untrackedResources, store.waitingCount]).toEqual([
    { paid: 0, lost: 0 },
    0,
    0,
  ]);
});

test('passes charges to the inner store before any limit is leased, and closes that store', async () => {
  const inner = new MemoryCounterStore({ now: () => 0 });
  const store = new LeasedCounterStore(inner);
  expect(chargeSync(store, { key: 'x' }).after).toBe(1);
  expect(chargeSync(store, perMinute()).after).toBe(1);
  await store.close();
  expect(inner.keyCount).toBe(0);
});
