/** The leader's choice between the ledger and Redis, as the clients see it. The simulation adds random faults. */
import { describe, expect, test } from 'vitest';
import {
  PLACES_MAX,
  RESOURCES_MAX,
  SHARES_PER_SESSION_MAX,
} from '../../../src/core/rules/leased/bounds.ts';
import { toLeasedQuota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { countCounters } from '../../../src/quota/ledger/ownership/closures.ts';
import { allOrNothingGroup, group, type TestCharge } from '../../contract/charges.ts';
import {
  createRequest,
  createTenants,
  LIMIT,
  NAMED,
  SITE,
} from '../../simulation/tenants/check-tenants.ts';
import { TenantFleet, type TenantFleetOptions } from '../../simulation/tenants/tenant-fleet.ts';
import { Fleet } from '../ledger/support/fleet.ts';
import { StoreTimers } from './store-timers.ts';

const PLACES = 10;
const HOUR_END_MS = 180_000;
const NEWCOMER = createRequest('newcomer', Unit.HOUR);

async function startFleet(options: TenantFleetOptions = {}): Promise<TenantFleet> {
  const fleet = new TenantFleet({ placesMax: PLACES, ...options });
  // The fleet runs no timers: a waiting charge notices its timeout at the next lease response.
  new StoreTimers(() => fleet.now).watch({
    close: () => fleet.close(),
    get waitingCount() {
      return fleet.replicas.reduce((sum, { store }) => sum + store.waitingCount, 0);
    },
  });
  await fleet.advance(1000);
  return fleet;
}

async function sendEach(fleet: TenantFleet, requests: readonly TestCharge[], replica = 1) {
  for (const request of requests) fleet.send(request, fleet.replicas[replica]);
  await fleet.settle();
}

async function startFullFleet(options: TenantFleetOptions = {}): Promise<TenantFleet> {
  const fleet = await startFleet(options);
  await sendEach(fleet, createTenants('junk', PLACES, Unit.HOUR));
  return fleet;
}

async function expectLimit(
  fleet: TenantFleet,
  request: TestCharge,
  owner: 'ledger' | 'Redis',
  total = LIMIT,
) {
  await fleet.exhaust([request]);
  expect(fleet.countAllowed(request.key)).toBe(total);
  expect(fleet.countInRedis(request) > 0 ? 'Redis' : 'ledger').toBe(owner);
}

describe('while the ledger fills', () => {
  test("a burst beyond a replica's places is counted once, and nothing fails closed", {
    tags: 'slow',
  }, async () => {
    const fleet = await startFleet({ placesMax: PLACES_MAX, replicas: 2 });
    const tenants = createTenants('tenant', SHARES_PER_SESSION_MAX + 100, Unit.HOUR);
    for (const tenant of tenants) fleet.send(tenant, fleet.replicas[0]);
    await sendEach(fleet, tenants.toReversed());
    expect(new Set(tenants.map(({ key }) => fleet.countAllowed(key)))).toEqual(new Set([2]));
    const byRedisHits = Map.groupBy(tenants, (tenant) => fleet.countInRedis(tenant));
    expect(byRedisHits.get(0)).toHaveLength(PLACES_MAX);
    expect(byRedisHits.get(2)).toHaveLength(tenants.length - PLACES_MAX);
  });

  test('a waiting request that another limit rejects leaves no hit in Redis', async () => {
    const fleet = await startFullFleet();
    fleet.send(allOrNothingGroup(NEWCOMER, { key: 'other', limit: 0 }));
    await fleet.settle();
    expect(fleet.countInRedis(NEWCOMER)).toBe(0);
    await expectLimit(fleet, NEWCOMER, 'Redis');
  });

  test('a hit that the failure mode allowed moves to Redis', async () => {
    const fleet = await startFullFleet();
    const late = fleet.send({
      ...group({ ...NEWCOMER, failureMode: 'local' }),
      deadlineMs: fleet.now,
    });
    expect(late.charges[0]?.degraded).toBe('lease');
    await fleet.advance(1000);
    expect(fleet.countInRedis(NEWCOMER)).toBe(1);
  });
});

describe('a full ledger', () => {
  test('leases again from the first request of the next window, and keeps longer counts', async () => {
    const fleet = await startFleet();
    const daily = createRequest('daily', Unit.DAY);
    await sendEach(fleet, [daily, ...createTenants('junk', PLACES, Unit.HOUR)]);
    await expectLimit(fleet, NEWCOMER, 'Redis');
    await fleet.advance(HOUR_END_MS - fleet.now);
    await expectLimit(fleet, NEWCOMER, 'ledger', 2 * LIMIT);
    await expectLimit(fleet, daily, 'ledger');
  });

  test('leaves a counter in Redis when places become free, also under a new leader', async () => {
    const fleet = await startFleet();
    await sendEach(fleet, [...createTenants('junk', PLACES, Unit.MINUTE), NEWCOMER]);
    await fleet.advance(100_000);
    expect(countCounters(fleet.ledger)).toBe(0);
    await fleet.restart();
    await expectLimit(fleet, NEWCOMER, 'Redis');
  });

  test('keeps the place of an unused named counter', async () => {
    const fleet = await startFullFleet({ named: NAMED });
    await fleet.advance(70_000);
    await expectLimit(fleet, SITE, 'ledger');
  });

  test('leases a counter that a reload names from the next window on', async () => {
    const fleet = await startFleet();
    await sendEach(fleet, [...createTenants('junk', PLACES, Unit.DAY), SITE]);
    fleet.named = NAMED;
    await expectLimit(fleet, SITE, 'Redis');
    await fleet.advance(HOUR_END_MS - fleet.now);
    await expectLimit(fleet, NEWCOMER, 'Redis');
    await expectLimit(fleet, SITE, 'ledger', 2 * LIMIT);
  });

  test('counts a per-second limit in Redis, and leases it once the others are idle', async () => {
    const fleet = await startFleet();
    const rate = { ...createRequest('rate', Unit.SECOND), limit: 100 };
    await sendEach(fleet, [...createTenants('junk', PLACES, Unit.SECOND), rate]);
    await fleet.advance(10_000 - fleet.now);
    for (let sent = 0; sent < 300; sent++) fleet.send(rate);
    expect(fleet.countAllowed('rate')).toBe(101);
    await fleet.advance(70_000);
    await sendEach(fleet, [rate]);
    expect([fleet.countAllowed('rate'), fleet.countInRedis(rate)]).toEqual([102, 0]);
  });
});

test('a leaving replica returns a backlog of shares without pauses or full responses', () => {
  const fleet = new Fleet('lead', 'leaving');
  for (const { key } of createTenants('tenant', 400, Unit.HOUR)) {
    fleet.track(key, toLeasedQuota(LIMIT, Unit.HOUR), 'leaving');
    fleet.spend('leaving', key, 1);
  }
  fleet.renew('leaving');
  fleet.holder('leaving').leave();
  fleet.renew('leaving');
  for (let report = 2; report <= 4; report++) {
    expect(fleet.holder('leaving').nextRequestAt).toBeLessThanOrEqual(fleet.now);
    expect(fleet.exchange('leaving').response).toMatchObject({ isPartial: true, sequence: report });
  }
  for (const account of fleet.ledger.accounts.values()) expect(account).toMatchObject({ taken: 0 });
});

test('a ledger with room rotates no session', async () => {
  const fleet = await startFleet({ placesMax: PLACES_MAX });
  const sessions = [...fleet.ledger.sessions.keys()];
  await sendEach(fleet, createTenants('tenant', 10, Unit.MINUTE));
  await fleet.advance(HOUR_END_MS);
  expect([...fleet.ledger.sessions.keys()]).toEqual(sessions);
});

test('the leader excludes nothing while a replica ignores rosters', async () => {
  const fleet = await startFullFleet();
  fleet.placesMax = Infinity;
  await fleet.restart([2]);
  await expectLimit(fleet, NEWCOMER, 'ledger');
});

test('a new leader evicts nothing before it knows that every replica is upgraded', {
  tags: 'slow',
}, async () => {
  const fleet = await startFleet({ placesMax: Infinity });
  await sendEach(fleet, [NEWCOMER, ...createTenants('junk', SHARES_PER_SESSION_MAX, Unit.HOUR)]);
  fleet.placesMax = PLACES_MAX;
  await fleet.restart([0, 1]);
  // The old replica has just renewed its lease, so the new leader hears from the others first.
  await sendEach(fleet, [SITE], 2);
  fleet.elect(0);
  await sendEach(fleet, [NEWCOMER]);
  await expectLimit(fleet, NEWCOMER, 'ledger');
});

test.each([SHARES_PER_SESSION_MAX + 1, RESOURCES_MAX])(
  'an upgrade of a ledger with %i accounts keeps the counts of both stores',
  { tags: 'slow' },
  async (size) => {
    const fleet = await startFleet({ placesMax: Infinity, named: NAMED });
    const [leased, stored, split] = createTenants('tenant', 3, Unit.HOUR) as [
      TestCharge,
      TestCharge,
      TestCharge,
    ];
    const junk = createTenants('junk', SHARES_PER_SESSION_MAX - 2, Unit.HOUR);
    await sendEach(fleet, [SITE, leased, leased, ...junk, stored, split, split]);
    await sendEach(fleet, [split, split, split], 2);
    expect([leased, stored, split].map((tenant) => fleet.countInRedis(tenant))).toEqual([0, 1, 2]);
    const ts = fleet.moment.wall;
    while (fleet.ledger.accounts.size < size) {
      const resource = `old=${fleet.ledger.accounts.size}`;
      fleet.ledger.apply(
        { kind: 'set-quota', ts, resource, quota: toLeasedQuota(LIMIT, Unit.HOUR) },
        1,
      );
      Object.assign(fleet.ledger.accounts.get(resource)!, { taken: 1 });
    }

    fleet.placesMax = PLACES_MAX;
    await fleet.restart();
    fleet.elect(2);
    await fleet.advance(3000);
    const [reading] = fleet.send(split).charges;
    expect(reading).toMatchObject({ before: 5, after: 6, limit: { capacity: LIMIT } });
    for (const tenant of [leased, stored, split]) await expectLimit(fleet, tenant, 'Redis');
    await expectLimit(fleet, SITE, 'ledger');

    fleet.now = HOUR_END_MS;
    await fleet.advance(20_000);
    fleet.now += 3_600_000;
    await fleet.advance(5000);
    await expectLimit(fleet, split, 'ledger', 2 * LIMIT);
  },
);
