import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { Charge } from '../../../src/limiter/counter-store.ts';
import { group, type TestCharge } from '../../contract/charges.ts';
import { isOver } from './leased-charges.ts';
import { LoneReplica } from './lone-replica.ts';
import { StoreTimers } from './store-timers.ts';

let replica: LoneReplica;
beforeEach(async () => {
  replica = await LoneReplica.start();
  new StoreTimers().watch(replica.store);
});
afterEach(() => replica.stop());

const leased = (spec: TestCharge): TestCharge => ({ isLeased: true, ...spec });

async function chargeOne(spec: TestCharge): Promise<Charge> {
  const [settled] = await replica.charge(group(leased(spec)));
  expect(settled?.failure).toBe(null);
  return settled?.charges[0] as Charge;
}

describe('a standalone replica', () => {
  test('decides the first charge as leader and later ones from its share', async () => {
    expect(isOver(await chargeOne({ key: 'a', limit: 1000 }))).toBe(false);
    expect(isOver(await chargeOne({ key: 'a', limit: 1000 }))).toBe(false);
    expect(replica.store.counts.results).toMatchObject({ share: 1, leader: 1, over: 0, lapsed: 0 });
    expect(replica.memory.keyCount).toBe(0);
  });

  test("allows exactly a count's limit", async () => {
    const results: boolean[] = [];
    for (let index = 0; index < 30; index += 1)
      results.push(isOver(await chargeOne({ key: 'a', limit: 20 })));
    expect(results.filter((over) => !over)).toHaveLength(20);
    expect(results.lastIndexOf(false)).toBe(19);
  });

  test('allows a count in one charge or in charges of any size', async () => {
    expect(isOver(await chargeOne({ key: 'a', limit: 500, hits: 500 }))).toBe(false);
    expect(isOver(await chargeOne({ key: 'a', limit: 500 }))).toBe(true);
    const admitted: number[] = [];
    for (const hits of [300, 150, 100, 40, 20, 7, 7, 3, 1]) {
      if (!isOver(await chargeOne({ key: 'b', limit: 500, hits }))) admitted.push(hits);
    }
    expect(admitted).toEqual([300, 150, 40, 7, 3]);
  });

  test('limits a rate to its pace', { tags: 'slow' }, async () => {
    const unit = Unit.SECOND;
    const start = performance.now();
    let admitted = 0;
    while (performance.now() - start < 600) {
      if (!isOver(await chargeOne({ key: 'a', unit, limit: 100 }))) admitted += 1;
      await new Promise(setImmediate);
    }
    const elapsed = performance.now() - start;
    expect(admitted).toBeGreaterThan(0);
    expect(admitted).toBeLessThanOrEqual(10 + Math.ceil(elapsed / 10));
  });
});
