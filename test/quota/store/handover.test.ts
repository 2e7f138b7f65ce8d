/** Covers the counters that the leader leaves to the inner store, in the replica that learns of it. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { ChargePolicy } from '../../../src/limiter/counter-store.ts';
import { computeDigest } from '../../../src/quota/ledger/ownership/roster.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import {
  allOrNothingGroup,
  buildGroup,
  charge,
  chargeSync,
  group,
  readings,
  type TestCharge,
} from '../../contract/charges.ts';
import { chargeOne, isOver, perMinute } from './leased-charges.ts';
import { DECIDE_MS, LeasedFleet, nextTurn } from './leased-fleet.ts';

const NEWCOMER = perMinute({ key: 'newcomer', limit: 10, hits: 2, failureMode: 'closed' });

/** The ledger's only place is taken, but replica `b` has not heard of that. */
function createFullFleet() {
  const fleet = new LeasedFleet({ name: 'lead', placesMax: 1 }, 'b');
  fleet.track('first', { kind: 'count', limit: 10, unit: Unit.MINUTE }, 'lead');
  fleet.renew('lead');
  fleet.renew('b');
  fleet.awaitsGrants = true;
  const redis = new MemoryCounterStore({ now: () => fleet.moment.wall });
  const b = fleet.replica('b', { inner: redis });
  const countInRedis = (spec = NEWCOMER): number => chargeSync(redis, { ...spec, hits: 0 }).after;
  /** Sends the groups, and delivers the roster while they wait. */
  const chargeDuringHandover = async (...groups: Parameters<typeof b.charge>) => {
    const result = b.charge(...groups);
    await nextTurn();
    fleet.renew('b');
    return await result;
  };
  return { fleet, redis, b, countInRedis, chargeDuringHandover };
}

describe('a charge that waits while its counter moves to the store', () => {
  test.each([
    [8, '8>10'],
    [9, '9>11'],
  ])('is decided by the store, which has %i hits', async (hits, reading) => {
    const { redis, b, chargeDuringHandover } = createFullFleet();
    chargeSync(redis, { ...NEWCOMER, hits });
    expect(readings(await chargeDuringHandover(group(NEWCOMER)))).toEqual([[reading]]);
    expect(b.store.counts.results).toMatchObject({ untracked: 1, lapsed: 0, withheld: 0 });
    expect(b.store.untrackedResources).toBe(1);
  });

  test('waits for the roster if the leader cannot decide its query', async () => {
    const { fleet, chargeDuringHandover } = createFullFleet();
    fleet.awaitsGrants = false;
    fleet.decideOverride = async () => ({ result: SpendResult.INSUFFICIENT, admitted: 0 });
    expect(readings(await chargeDuringHandover(group(NEWCOMER)))).toEqual([['0>2']]);
    expect(fleet.queries).toHaveLength(1);
  });

  test('gets its failure mode without a wait for the roster if the leader is lost', async () => {
    const { fleet, b } = createFullFleet();
    fleet.awaitsGrants = false;
    fleet.cutOff.add('b');
    expect((await chargeOne(b, NEWCOMER)).degraded).toBe('lease');
  });

  test('gets its failure mode if the store fails', async () => {
    const { redis, chargeDuringHandover } = createFullFleet();
    redis.charge = (groups, listener) => {
      for (const sent of groups) sent.failure = { code: 'unavailable', text: 'no connection' };
      listener.onComplete(groups);
    };
    const [result] = await chargeDuringHandover(group(NEWCOMER));
    expect(result?.charges).toMatchObject([{ degraded: 'lease', after: 12 }]);
  });

  test('is refunded once if another limit rejects the request', async () => {
    const { redis, countInRedis, chargeDuringHandover } = createFullFleet();
    chargeSync(redis, { ...NEWCOMER, hits: 5 });
    await chargeDuringHandover(allOrNothingGroup(NEWCOMER, { key: 'other', limit: 0 }));
    expect(countInRedis()).toBe(5);
  });

  test('cancels the other charges of its request if the store rejects it', async () => {
    const { redis, countInRedis, chargeDuringHandover } = createFullFleet();
    const other = { ...NEWCOMER, key: 'other' };
    chargeSync(redis, { ...NEWCOMER, hits: 9 });
    chargeSync(redis, { ...other, hits: 3 });
    const [result] = await chargeDuringHandover(allOrNothingGroup(NEWCOMER, other));
    expect(result?.charges.map(isOver)).toEqual([true, false]);
    expect([countInRedis(), countInRedis(other)]).toEqual([9, 3]);
  });

  test('is not counted again when its request is retried', async () => {
    const { b, countInRedis, chargeDuringHandover } = createFullFleet();
    const request = () => buildGroup([charge(NEWCOMER)], { requestId: 'r' });
    await chargeDuringHandover(request());
    await b.charge(request());
    expect(countInRedis()).toBe(2);
  });

  test('is counted when its request is retried after a refund', async () => {
    const { redis, b, countInRedis, chargeDuringHandover } = createFullFleet();
    const policy = ChargePolicy.ALL_OR_NOTHING;
    const failing = charge({ ...NEWCOMER, key: 'other' });
    chargeSync(redis, { ...NEWCOMER, key: 'other', hits: 10 });
    await chargeDuringHandover(buildGroup([charge(NEWCOMER), failing], { requestId: 'r', policy }));
    await b.charge(buildGroup([charge(NEWCOMER)], { requestId: 'r', policy }));
    expect(countInRedis()).toBe(2);
  });
});

test('a charge does not wait for a roster if the leader has already granted its counter', async () => {
  const { fleet, b } = createFullFleet();
  const first = perMinute({ key: 'first', limit: 10, hits: 10, failureMode: 'closed' });
  await chargeOne(b, { ...first, hits: 0 });
  fleet.renew('b');
  fleet.awaitsGrants = false;
  fleet.decideOverride = async () => ({ result: SpendResult.INSUFFICIENT, admitted: 0 });
  expect((await chargeOne(b, first)).degraded).toBe('lease');
});

test.each([
  ['in its window moves to the store', 0, { paid: 2, lost: 0 }, 2],
  ['of an earlier window is lost', 60_000, { paid: 0, lost: 2 }, 0],
])('a debt %s', async (_, pauseMs, localHits, stored) => {
  const { fleet, b, countInRedis } = createFullFleet();
  const result = chargeOne(b, { ...NEWCOMER, failureMode: 'local' });
  fleet.now += DECIDE_MS + pauseMs;
  expect(isOver(await result)).toBe(false);
  for (let round = 0; round < 2; round++) fleet.renew('b');
  expect([b.store.localHits, countInRedis()]).toEqual([localHits, stored]);
  if (pauseMs === 0) expect(chargeSync(b.memory, { ...NEWCOMER, hits: 0 }).after).toBe(0);
});

test('a debt stays with a counter that the ledger owns, even if the replica has dropped it', async () => {
  const fleet = new LeasedFleet({ name: 'lead', placesMax: 5 }, 'b');
  const b = fleet.replica('b');
  const spec = { ...NEWCOMER, unit: Unit.DAY };
  await chargeOne(b, { ...spec, isPayment: true });
  fleet.now += 61_000;
  for (let round = 0; round < 3; round++) fleet.renew('b');
  expect(chargeSync(b.memory, { ...spec, hits: 0 }).after).toBe(0);
  expect(b.store.localHits.paid).toBe(2);
});

describe('the hits that the ledger counted before an eviction', () => {
  function createEvicted(carried: number) {
    const fleet = new LeasedFleet('lead', 'b');
    const entries = [{ digest: computeDigest(NEWCOMER.key), carried }];
    const closed = [{ unit: Unit.MINUTE, endsInMs: 60_000 }];
    fleet.holder('b').roster.apply({ id: 2, closed, entries }, fleet.now);
    return fleet.replica('b');
  }

  test('count against the limit, beside those in the store', async () => {
    const b = createEvicted(5);
    const results = [];
    for (let sent = 0; sent < 3; sent++) results.push(await b.charge(allOrNothingGroup(NEWCOMER)));
    expect(results.flatMap(readings)).toEqual([['5>7'], ['7>9'], ['9>11']]);
    expect(results[2]?.[0]?.charges[0]?.limit.capacity).toBe(10);
    expect(chargeSync(b.memory, { ...NEWCOMER, hits: 0 }).after).toBe(4);
  });

  test('are capped at a lowered limit', async () => {
    expect(readings(await createEvicted(50).charge(group(NEWCOMER)))).toEqual([['10>12']]);
  });

  test.each<[string, TestCharge]>([
    ['another counter', { ...NEWCOMER, key: 'other' }],
    ['an unleased limit', { ...NEWCOMER, isLeased: false, unit: Unit.MINUTE }],
  ])('do not count against %s', async (_, spec) => {
    const result = await createEvicted(5).charge(group(spec, { ...NEWCOMER, key: 'third' }));
    expect(readings(result)).toEqual([['0>2', '0>2']]);
  });
});

test("a counter in the store marks its rule's tally, so that the status can name the limit", async () => {
  const { fleet, b, chargeDuringHandover } = createFullFleet();
  await chargeDuringHandover(group(NEWCOMER));
  fleet.now += 7;
  const rule = { tally: { overflowedAt: -Infinity } };
  await chargeOne(b, { ...NEWCOMER, rule } as TestCharge);
  expect(rule.tally.overflowedAt).toBe(fleet.now);
});
