/** Covers a counter's first charge, and counters beyond a replica's capacity. */
import { expect, test } from 'vitest';
import { NAME_BYTES_MAX, SHARES_PER_SESSION_MAX } from '../../../src/core/rules/leased/bounds.ts';
import { toLeasedQuota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { group, type TestCharge } from '../../contract/charges.ts';
import { LeasedFleet } from './leased-fleet.ts';

const CHARGE: TestCharge = { key: 'new', isLeased: true, unit: Unit.HOUR, limit: 1000 };

test.each([Unit.HOUR, Unit.SECOND])(
  "a first charge waits for the replica's own grant, so the leader tracks nothing (unit %i)",
  async (unit) => {
    const fleet = new LeasedFleet('lead', 'a');
    fleet.awaitsGrants = true;
    const replica = fleet.replica('a');
    const charged = replica.charge(group({ ...CHARGE, unit }));
    await Promise.resolve();
    fleet.renew('a');
    await charged;
    expect(replica.store.counts.results.share).toBe(1);
    expect(fleet.queries).toEqual([]);
    expect(fleet.holder('a').isAwaitingGrant('new')).toBe(false);
  },
);

test('the untracked gauge counts long keys and keys beyond the capacity for a minute', async () => {
  const fleet = new LeasedFleet('lead', 'a');
  const replica = fleet.replica('a');
  await replica.charge(group({ ...CHARGE, key: 'x'.repeat(NAME_BYTES_MAX + 1) }));
  expect(replica.store.untrackedResources).toBe(1);
  for (let index = 0; index < SHARES_PER_SESSION_MAX; index += 1)
    fleet.track(`key-${index}`, toLeasedQuota(5, Unit.HOUR), 'a');
  for (const key of ['b', 'c', 'b']) await replica.charge(group({ ...CHARGE, key }));
  expect(replica.store.counts.results.untracked).toBe(4);
  expect(replica.store.untrackedResources).toBe(3);
  fleet.now += 60_001;
  expect(replica.store.untrackedResources).toBe(0);
});
