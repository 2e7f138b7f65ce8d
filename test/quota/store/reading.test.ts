import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { Charge } from '../../../src/limiter/counter-store.ts';
import { group } from '../../contract/charges.ts';
import { LeasedFleet } from './leased-fleet.ts';

test('a count reads as unused in a new window, even before a lease response describes it', async () => {
  const fleet = new LeasedFleet('lead', 'b');
  const b = fleet.replica('b');
  const spec = { key: 'a', isLeased: true, unit: Unit.MINUTE, limit: 10 };
  const chargeHits = async (hits = 1): Promise<Charge | undefined> =>
    (await b.charge(group({ ...spec, hits })))[0]?.charges[0];
  fleet.now = 50_000;
  for (let index = 0; index < 30; index += 1) {
    await chargeHits();
    fleet.advance(50);
  }
  expect((await chargeHits())?.after).toBeGreaterThan(10);
  fleet.advance(60_000 - fleet.now - 100);
  fleet.now = 60_000;
  expect(await chargeHits(0)).toMatchObject({ after: 0 });
  fleet.now = 60_001;
  expect(await chargeHits()).toMatchObject({ before: 0, after: 1 });
  expect(await chargeHits(0)).toMatchObject({ after: 0 });
});
