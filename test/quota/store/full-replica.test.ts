/** An old replica has dropped its idle counters, but their shares still take all of its places in the ledger. */
import { describe, expect, test } from 'vitest';
import { SHARES_PER_SESSION_MAX } from '../../../src/core/rules/leased/bounds.ts';
import { toLeasedQuota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import type { TestCharge } from '../../contract/charges.ts';
import { chargeOne, isOver, perMinute } from './leased-charges.ts';
import { LeasedFleet, type LeasedReplica } from './leased-fleet.ts';

const STEP_MS = 500;
const LIMIT = 20;
const TENANT = perMinute({ key: 'new', limit: LIMIT, failureMode: 'closed' });

/** Leaves the ledger as it is after the replica has served this many tenants, which have since gone idle. */
function leaseIdleCounters(fleet: LeasedFleet, name: string, count = SHARES_PER_SESSION_MAX): void {
  const { session } = fleet.holder(name);
  const ts = fleet.moment.wall;
  for (let index = 0; index < count; index++) {
    const resource = `idle-${index}`;
    fleet.apply([
      { kind: 'set-quota', ts, resource, quota: toLeasedQuota(LIMIT, Unit.MINUTE) },
      { kind: 'allocate', ts, resource, session, generation: 0, amount: 1, burst: 0 },
    ]);
  }
}

/** Like `spendAtLeader`, a full leader asks for a share, and leaves the query undecided. */
function fillLeader(fleet: LeasedFleet): void {
  leaseIdleCounters(fleet, fleet.own);
  fleet.decideOverride = async () => {
    const { resource, quota, least } = fleet.queries.at(-1)!;
    fleet.track(resource, quota, fleet.own);
    fleet.spend(fleet.own, resource, least);
    return { result: SpendResult.INSUFFICIENT, admitted: 0 };
  };
}

/** Sends each replica 2 requests/s, and returns how many were allowed. */
async function send(
  fleet: LeasedFleet,
  replicas: readonly LeasedReplica[],
  charge: TestCharge,
  seconds: number,
): Promise<number> {
  let allowed = 0;
  for (let ms = 0; ms < seconds * 1000; ms += STEP_MS) {
    for (const replica of replicas) if (!isOver(await chargeOne(replica, charge))) allowed += 1;
    fleet.now += STEP_MS;
    fleet.tick();
    for (const name of fleet.holders.keys()) fleet.renew(name);
  }
  return allowed;
}

describe('a full replica', () => {
  test('enforces the limit of a new counter in the store, and proposes nothing for it', async () => {
    const fleet = new LeasedFleet('old');
    const old = fleet.replica('old');
    fillLeader(fleet);
    const proposed = fleet.outcomes.length;
    expect(await send(fleet, [old], TENANT, 20)).toBe(LIMIT);
    expect(old.store.untrackedResources).toBe(1);
    expect(fleet.outcomes).toHaveLength(proposed);
  });

  test('still leases the counter in its last place, in later windows too', {
    tags: 'slow',
  }, async () => {
    const fleet = new LeasedFleet('old');
    const old = fleet.replica('old');
    leaseIdleCounters(fleet, 'old', SHARES_PER_SESSION_MAX - 1);
    expect(await send(fleet, [old], TENANT, 15)).toBe(LIMIT);
    fleet.aheadMs += 60_000;
    expect(await send(fleet, [old], TENANT, 15)).toBe(LIMIT);
    expect(old.store.untrackedResources).toBe(0);
  });

  test('and a young one each allow the limit', { tags: 'slow' }, async () => {
    const fleet = new LeasedFleet('young', 'old');
    const replicas = [fleet.replica('young'), fleet.replica('old')];
    leaseIdleCounters(fleet, 'old');
    expect(await send(fleet, replicas, TENANT, 20)).toBe(2 * LIMIT);
    expect(replicas.map(({ store }) => store.untrackedResources)).toEqual([0, 1]);
  });

  test('counts a per-second limit in the store while another replica leases it', {
    tags: 'slow',
  }, async () => {
    const fleet = new LeasedFleet('lead', 'old', 'young');
    const replicas = [fleet.replica('old'), fleet.replica('young')];
    const charge = { ...TENANT, unit: Unit.SECOND, limit: 1000 };
    fillLeader(fleet);
    leaseIdleCounters(fleet, 'old');
    await send(fleet, replicas, charge, 21);
    expect(await send(fleet, replicas, charge, 5)).toBe(20);
  });

  test('serves a counter that was exhausted when the replica still had room', async () => {
    const fleet = new LeasedFleet('old', 'young');
    const old = fleet.replica('old');
    fleet.track(TENANT.key, toLeasedQuota(LIMIT, Unit.MINUTE), 'young');
    fleet.spend('young', TENANT.key, LIMIT);
    fleet.renew('young');
    expect(fleet.spend('young', TENANT.key, LIMIT)).toBe(SpendResult.SPENT);
    expect(await send(fleet, [old], TENANT, 1)).toBe(0);
    fillLeader(fleet);
    fleet.aheadMs += 60_000;
    expect(await send(fleet, [old], TENANT, 20)).toBe(LIMIT);
  });
});

test('under a full leader, other replicas use up a limit and then stop failing open', async () => {
  const fleet = new LeasedFleet('old', 'a', 'b', 'c');
  const replicas = ['a', 'b', 'c'].map((name) => fleet.replica(name));
  const charge: TestCharge = { ...TENANT, failureMode: 'open' };
  fillLeader(fleet);
  expect(await send(fleet, replicas, charge, 10)).toBeGreaterThanOrEqual(LIMIT);
  expect(await send(fleet, replicas, charge, 5)).toBe(0);
});
